import os

# Before PyTorch is imported, so that the results do not depend on the machine. Subprocesses inherit this.
if os.environ.get('DLVR_TEST_GPU') != '1':
    os.environ['CUDA_VISIBLE_DEVICES'] = '-1'
