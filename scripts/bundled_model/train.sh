#!/usr/bin/env bash
# Train a bundled model (SteadyNet, x4) on redistributable images. This takes 1 to 2 hours on one CPU core.
# If it is interrupted, run the same command again to resume.
# Usage: train.sh phone|photographs
#   phone is for compressed video. photographs is for clean frames. Train it first, because phone starts from its T.
# Output: experiments/bundled_MODEL/*.safetensors
set -euo pipefail
cd "$(dirname "$0")/../.."

case ${1:-} in
  phone) model=phone ;;
  photographs | clean) model=photographs ;;
  *) echo 'usage: train.sh phone|photographs' >&2; exit 2 ;;
esac
source scripts/setup_env.sh
export DLVR_NEXT=0  # this script runs the next steps itself
export OMP_NUM_THREADS=${OMP_NUM_THREADS:-1} # more threads change the summation order, so weights are not bit-exact

dlvr() { "$PYTHON" -m dlvr_plugin.cli "$@"; }
film() { if [ ! -d "$1" ]; then "$PYTHON" scripts/bundled_model/make_photo_clips.py "$@"; fi; }
use_data() { datasets=("datasets:train:dataroot_gt=$1" "datasets:train:dataroot_lq=[$2]"); } # for all later runs
after() { echo "path:pretrain_network_${2:-g}=experiments/bundled_$1/models/net_${2:-g}_latest.pth"; }
train() { # OPTION_FILE NAME G_ITERATIONS [OPTIONS]
  dlvr train -opt "options/train/small/$1.yml" --auto_resume --force_yml "${datasets[@]}" "name=bundled_$2" \
    "train:scheduler:periods=[$3]" "${@:4}"
}
without_t() { train pretrain_SteadyNet_small "$@" "train:total_iter=$2"; } # NAME ITERATIONS [OPTIONS]
with_t() { # NAME T_ONLY_ITERATIONS ALTERNATING_ITERATIONS [OPTIONS]
  train train_SteadyNet_small_DiscriminativeSpace "$1" "${@:3}" "train:init_t_iters=$2" "train:total_iter=$(($2 + $3))"
}

data=datasets/bundled out=experiments/bundled_$model
film $data
dlvr data prepare $data ${data}_phone.lmdb --degradation realistic --preset phone --copies 3
use_data ${data}_phone.lmdb "$(seq -s , -f "${data}_phone_realisticx4_%g.lmdb" 0 2)"
without_t phone_pretrained 4500

if [ $model = phone ]; then
  # Far scenes teach the model when to add texture, and plain scenes teach it when not to.
  data=${data}_mixed
  film $data --clips 400 --seed 1 --scenes far near far plain far
  dlvr data prepare $data $data.lmdb --degradation realistic --preset phone --copies 2
  dlvr data prepare $data $data.lmdb --degradation realistic --degradation-options scripts/bundled_model/mild.yml \
    --seed 5 --lq-target ${data}_mild.lmdb
  use_data $data.lmdb ${data}_realisticx4_0.lmdb,${data}_realisticx4_1.lmdb,${data}_mild.lmdb
  settings=('train:pixel_opt={type: AmplitudeLoss, loss_weight: 3.0, amplitude_weight: 1.5}'
    'train:perceptual_opt={type: WarpingLoss, loss_weight: 13.0, delta: 1.0}')
  # T dominates the cost of an iteration, so G is first trained as far as possible without it.
  without_t phone_textured 4000 "$(after phone_pretrained)" "${settings[@]}" train:optim_g:lr=0.003 \
    network_g:burn_in=6 datasets:train:{num_frame=5,batch_size_per_gpu=3,'interval_list=[1,2]'}
  settings+=(datasets:train:num_frame=4)
  with_t phone 100 1500 "$(after phone_textured)" "$(after photographs_long t)" \
    "${settings[@]}" network_g:burn_in=12
else
  dlvr data prepare $data $data.lmdb --degradation BI
  use_data $data.lmdb ${data}_BIx4.lmdb
  without_t photographs_pretrained 1200 "$(after phone_pretrained)"
  with_t photographs 500 1000 "$(after photographs_pretrained)"
  settings=(train:pixel_opt:loss_weight=4)
fi

# Training samples have a few frames, but real scenes have hundreds. A long burn-in closes this gap. It is slow, so it
# is used only in the last stage.
with_t ${model}_long 0 400 "$(after $model)" "$(after $model t)" "${settings[@]}" train:optim_g:lr=0.0005 \
  network_g:burn_in=40 datasets:train:batch_size_per_gpu=3
dlvr export ${out}_long/models/net_g_latest.pth $out/$model.safetensors --force
