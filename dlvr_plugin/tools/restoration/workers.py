"""Worker processes that restore the segments of one video on multiple devices."""

import multiprocessing
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from dlvr_plugin.core.errors import UserError
from dlvr_plugin.core.machine_errors import explain_machine_error
from dlvr_plugin.core.platforms import ctrl_c_hidden_from_children
from dlvr_plugin.core.system import is_out_of_memory
from dlvr_plugin.core.user_modules import load_user_classes
from dlvr_plugin.core.workers import end_with_parent, ignore_stop_signals
from dlvr_plugin.tools.engine.engine import Engine, EngineOptions
from dlvr_plugin.tools.engine.model_files import LoadedModel, load_generator
from dlvr_plugin.tools.restoration.output import Results
from dlvr_plugin.tools.restoration.segment_loop import restore_segments
from dlvr_plugin.tools.restoration.segments import share_of

_POLL_SECONDS = 0.2


def work_in_processes(
    results: Results,
    options: EngineOptions,
    model: LoadedModel,
    *,
    devices: Sequence[str],
    share: tuple[int, int],
    on_frame: Callable[[int], None],
) -> None:
    """Restore the segments assigned to this command in parallel, using one worker process per device.

    Errors that ``restore_segments`` raises in a worker are re-raised in the calling process.

    Raises:
        RuntimeError: A worker process died.
        UserError: A worker failed because of an invalid input or option.
    """
    context = multiprocessing.get_context('spawn')
    messages: Any = context.SimpleQueue()
    number, count = share
    shares = [(number * len(devices) + index, count * len(devices)) for index in range(len(devices))]
    plain = replace(model, generator=None)  # type: ignore[arg-type]  # each process loads its own
    processes = [
        context.Process(
            target=_work,
            args=(results, options, replace(plain, onnx_devices=model.onnx_devices[index:]), device, own, messages),
            daemon=True,
        )
        for index, (device, own) in enumerate(zip(devices, shares, strict=True))
    ]
    with ctrl_c_hidden_from_children():
        for process in processes:
            process.start()
    try:
        num_ended = 0
        while num_ended < len(processes):
            while not messages.empty():
                message = messages.get()
                if isinstance(message, int):
                    on_frame(message)
                elif message is None:
                    num_ended += 1
                else:
                    raise message
            for process in processes:
                if process.exitcode:
                    raise RuntimeError(
                        f'A worker process died with exit code {process.exitcode}. It probably ran out of memory.'
                    )
            time.sleep(_POLL_SECONDS)
    finally:
        for process, own in zip(processes, shares, strict=True):
            process.terminate()
            process.join()
            results.discard_parts(share_of(results.plan.segments, *own))


def _work(
    results: Results, options: EngineOptions, model: LoadedModel, device: str, share: tuple[int, int], messages: Any
) -> None:
    """Restore the segments assigned to one worker process, and report progress and errors to the parent process."""
    ignore_stop_signals()
    end_with_parent()
    try:
        load_user_classes(model.imports)
        engine = Engine(
            load_generator(model.file, network=model.network, onnx_device=next(iter(model.onnx_devices), None)),
            replace(options, device=device),
        )
        restore_segments(results, share_of(results.plan.segments, *share), engine=engine, on_frame=messages.put)
    except (UserError, OSError) as error:
        messages.put(error)
    except Exception as error:
        if is_out_of_memory(error):
            messages.put(MemoryError(str(error)))
        elif problem := explain_machine_error(error):
            messages.put(UserError(problem))
        else:
            raise
    else:
        messages.put(None)
