"""A program that trains with BasicSR's script, discovers all wrappers of the plugin, and writes their faults to JSON.

It finds the wrappers in two ways. It compares BasicSR, PyTorch and the objects of the training loop with their state
before the plugin was imported. It also compiles BasicSR so that each call goes through ``prepare``, which passes all
arguments of a wrapper by name. In a fork from ``write_fork``, it adds an argument and follows the result.
"""

import ast
import builtins
import inspect
import json
import runpy
import sys
from collections import defaultdict
from functools import partial
from importlib.machinery import SourceFileLoader
from pathlib import Path
from threading import get_ident

PACKAGE = Path(__file__).parents[2] / 'dlvr_plugin'
LIBRARIES = ('torch', 'torch.serialization', 'torch.utils.checkpoint', 'torch.distributed', 'lmdb', 'cv2', 'yaml')
before, found, called, faults = {}, set(), set(), set()


class Extra:
    """The argument that a fork has added. It records the result of the fork's function."""

    def returning(self, result):
        self.result = result
        return result


class Forking(ast.NodeTransformer):
    """Gives each function the parameter ``extra``, and a result if it has none."""

    def __init__(self, kept):
        self.kept = kept

    def visit_FunctionDef(self, node):
        is_generator = any(isinstance(each, (ast.Yield, ast.YieldFrom)) for each in ast.walk(node))
        is_special = node.name.startswith('__') or node.name in self.kept
        if is_generator or is_special or node.args.vararg:
            return node
        node.args.kwonlyargs.append(ast.arg('extra'))
        node.args.kw_defaults.append(ast.Constant(None))
        node.body.append(ast.Return(ast.Name('extra')))
        return self.generic_visit(node)

    def visit_Return(self, node):
        value = ast.unparse(node.value or ast.Name('extra'))
        return ast.parse(f'return extra.returning(({value})) if extra else ({value})').body[0]


def write_fork(source, target, kept=()):
    """Copy BasicSR, and change all functions except those that ``kept`` names."""
    for file in source.rglob('*.py'):
        (copy := target / file.relative_to(source)).parent.mkdir(parents=True, exist_ok=True)
        tree = Forking(kept).visit(ast.parse(file.read_bytes()))
        copy.write_text(ast.unparse(ast.fix_missing_locations(tree)), encoding='utf-8')


class Auditing(ast.NodeTransformer):
    """Rewrites ``f(x)`` as ``finish(prepare(f, x)())``, which adds no frame between the caller and ``f``."""

    def visit_Call(self, node):
        self.generic_visit(node)
        if getattr(node.func, 'id', '') in ('super', 'exec', 'eval', 'locals', 'globals', 'vars'):
            return node
        prepared = ast.Call(ast.Name('audit_prepare', ast.Load()), [node.func, *node.args], node.keywords)
        run = ast.Call(prepared, [], [])
        return ast.copy_location(ast.Call(ast.Name('audit_finish', ast.Load()), [run], []), node)


def get_code(loader, name, original=SourceFileLoader.get_code):
    """Compile BasicSR's modules with ``Auditing``. Their source stays the same, and so does its hash."""
    if name.partition('.')[0] != 'basicsr':
        return original(loader, name)
    tree = Auditing().visit(ast.parse(loader.get_data(loader.path)))
    return compile(ast.fix_missing_locations(tree), loader.path, 'exec')


def is_wrapper(function):
    while isinstance(function, partial) or inspect.ismethod(function):
        function = function.func if isinstance(function, partial) else function.__func__
    if not inspect.isfunction(function):
        return False
    if function.__code__.co_filename.endswith('dist_util.py'):  # master_only
        return is_wrapper(inspect.getclosurevars(function).nonlocals.get('func'))
    return function.__code__.co_filename.startswith(str(PACKAGE))


# For each thread and running call: the frame, and the name and the extra argument if it calls a wrapper.
pending_calls = defaultdict(list)


def prepare(function, /, *args, **kwargs):
    name, extra = None, None
    if type(function).__name__ == 'MessageLogger':
        compare(sys._getframe(1).f_locals)
    elif hasattr(function, '__wrapped__') and is_wrapper(function):
        name, signature = function.__qualname__, inspect.signature(function)
        called.add(name)
        names = [key for key, each in signature.parameters.items() if each.kind is each.POSITIONAL_OR_KEYWORD]
        if len(args) <= len(names):
            args, kwargs = (), {**dict(zip(names, args, strict=False)), **kwargs}
        if 'extra' in signature.parameters:
            extra = kwargs['extra'] = Extra()
    pending_calls[get_ident()].append((sys._getframe(1), name, extra))
    return partial(function, *args, **kwargs)


def finish(result):
    pending = pending_calls[get_ident()]  # the validation saves its images in another thread
    frame, name, extra = pending.pop()
    while frame is not sys._getframe(1):  # that call has raised an exception
        frame, name, extra = pending.pop()
    if extra and not hasattr(extra, 'result'):
        faults.add(f'{name} drops an argument')
    elif extra and not (extra.result is result or (isinstance(result, tuple) and extra.result == result)):
        faults.add(f'{name} changes the result')
    return result


def list_attributes():
    """Yield the owner, a label, the name and the value of everything that the plugin may replace."""
    for label, module in list(sys.modules.items()):
        if label in LIBRARIES or label.partition('.')[0] == 'basicsr':
            for name, value in list(vars(module).items()):
                yield module, label, name, value
                if label not in LIBRARIES and str(getattr(value, '__module__', '')).startswith('basicsr.'):
                    for key, each in list(getattr(value, '__dict__', {}).items()):
                        if not inspect.isfunction(value):
                            yield value, name, key, each


def compare(variables):
    """Check everything that differs from the start, and the methods that instances have got."""
    model = variables['model']
    instances = [*variables.values(), *vars(model).values(), *model.net_g.modules(), *model.optimizers]
    attributes = [
        (each, type(each).__name__, name, value)
        for each in instances
        for name, value in getattr(each, '__dict__', {}).items()
    ]
    for owner, label, name, new in (*list_attributes(), *attributes):
        owners = owner.__mro__ if isinstance(owner, type) else [owner]  # a patch may override an inherited method
        old = next(filter(None, (before.get((id(each), name)) for each in owners)), None)
        if old is None and not inspect.ismodule(owner) and inspect.isfunction(method := getattr(type(owner), name, 0)):
            old = method.__get__(owner)
            if is_wrapper(new) and hasattr(new, '__wrapped__'):  # PyTorch's schedulers also replace a method
                old = new
                while (
                    is_wrapper(inner := unbound(old)) and hasattr(inner, '__wrapped__') and not inspect.ismethod(inner)
                ):
                    old = inner.__wrapped__
        if old is not None and new is not old and is_wrapper(new):
            found.add(f'{label}.{name}')
            faults.update(f'{label}.{name} {each}' for each in find_faults(old, new))


def unbound(function):
    """Return the wrapper inside a method that ``wrap`` has bound, or any other function as it is."""
    if inspect.ismethod(function) and function.__code__.co_name == 'method' and is_wrapper(function):
        return inspect.getclosurevars(function).nonlocals['wrapper']
    return function


def find_faults(old, new):
    expected = inspect.signature(old)
    if (actual := inspect.signature(new)) != expected:
        yield f'has the signature {actual} instead of {expected}'
    names = [name for name, each in expected.parameters.items() if each.kind is each.POSITIONAL_OR_KEYWORD]
    while is_wrapper(new := unbound(new)) and hasattr(new, '__wrapped__'):  # functools.wraps hides the true signature
        closure = inspect.getclosurevars(new).nonlocals if inspect.isfunction(new) else {}
        function, count = closure.get('around', new), closure.get('count', 0)
        first = [old] * ('around' in closure)
        for split in (count, len(names)):
            try:
                signature = inspect.signature(function, follow_wrapped=False)
                signature.bind(*first, *names[:split], **dict.fromkeys(names[split:]))
            except TypeError as error:
                yield f'rejects a valid call: {error}'
        new = new.__wrapped__


def main(files):
    vars(builtins).update(audit_prepare=prepare, audit_finish=finish)
    SourceFileLoader.get_code = get_code
    runpy.run_path(str(PACKAGE / 'basicsr_integration/patches/moved_names.py'))['provide_moved_module']()
    import basicsr  # noqa: F401

    before.update({(id(owner), name): value for owner, _, name, value in list_attributes() if callable(value)})
    import dlvr_plugin  # noqa: F401

    for file in files:
        sys.argv[1:] = ['-opt', file]
        sys.modules['basicsr.train'].train_pipeline(str(Path.cwd()))
    report = {'found': found, 'called': called, 'faults': faults}
    Path('audit.json').write_text(json.dumps({key: sorted(each) for key, each in report.items()}), encoding='utf-8')


if __name__ == '__main__':
    main(sys.argv[1:])
