#!/usr/bin/env bash
# Train the small EDVR that the demo starts from, with a pixel loss. This takes about 30 minutes on one CPU core.
# The included weights use the aerial_, budgie_, clic_ and gb82_ files of datasets/clean_photos/train as PHOTOS.
# If it is interrupted, run the same command again to resume.
# Usage: train_demo.sh PHOTOS    Output: experiments/demo_edvr/pretrained_edvr.safetensors
set -euo pipefail
photos=$(realpath -- "${1:?usage: train_demo.sh PHOTOS}")
cd "$(dirname "$0")/../.."
source scripts/setup_env.sh
export DLVR_NEXT=0  # this script runs the next steps itself
export OMP_NUM_THREADS=${OMP_NUM_THREADS:-1}

dlvr() { "$PYTHON" -m dlvr_plugin.cli "$@"; }

data=datasets/panned iterations=7000
if [ ! -d $data ]; then "$PYTHON" scripts/bundled_model/make_panned_clips.py "$photos" $data --size 512 576; fi
dlvr data prepare $data $data.lmdb --degradation BI
dlvr train -opt options/demo/1_pretrain.yml --auto_resume --force_yml name=demo_edvr path:pretrain_network_g=~ \
  datasets:train:{dataroot_gt=$data.lmdb,dataroot_lq=${data}_BIx4.lmdb,'exclude_clips=[]',num_worker_per_gpu=0} \
  'train:optim_g={type: Muon, lr: 0.002}' "train:scheduler:periods=[$iterations]" train:total_iter=$iterations \
  train:{warmup_iter=50,channels_last=true} logger:{print_freq=200,save_checkpoint_freq=1000}
dlvr export experiments/demo_edvr/{models/net_g_latest.pth,pretrained_edvr.safetensors} --force
