"""The safeguards on two GPUs in one process."""

from tests.gpu import test_commands

pytestmark = test_commands.pytestmark
python, on, tiny = test_commands.python, test_commands.on, test_commands.tiny  # fixtures
DIVERGE_ON_SECOND_GPU = """
import runpy, torch
def diverge(layer, inputs, output):
    is_offset = isinstance(layer, torch.nn.Conv2d) and layer.out_channels == 54
    return output + 500 if is_offset and output.device.index == 1 else output
torch.nn.modules.module.register_module_forward_hook(diverge)
runpy.run_module('basicsr.train', run_name='__main__')
"""


def test_offsets_of_the_second_replica_stop_the_run(on, tiny):
    assert 'reached 500 pixels' in on(2, '-c', DIVERGE_ON_SECOND_GPU, '-opt', tiny, code=1)


def test_synchronized_norm_requires_a_launcher(on, tiny):
    tiny.write_text(tiny.read_text().replace('network_t:\n', 'network_t:\n  norm: sync\n'))
    assert '--launcher pytorch' in on(2, '-m', 'basicsr.train', '-opt', tiny, code=1)
