#!/usr/bin/env bash
# Train a model of the package (SteadyNet, x4) on pictures that may be passed on: 1 to 2 hours of a core. Started again,
# it goes on where it was.
# usage: train.sh phone|photographs    for compressed video, or for clean frames, whose T is the one of the package.
#                                      The results: experiments/bundled_MODEL/*.safetensors
set -euo pipefail
cd "$(dirname "$0")/../.."

case ${1:-} in
  phone) model=phone ;;
  photographs | clean) model=photographs ;;
  *) echo 'usage: train.sh phone|photographs' >&2; exit 2 ;;
esac
source scripts/setup_env.sh
export OMP_NUM_THREADS=${OMP_NUM_THREADS:-1} # with more, sums have another order, and weights other bits

dlvr() { "$PYTHON" -m dlvr_plugin.cli "$@"; }
train() { dlvr train -opt "options/train/small/$1.yml" --auto_resume --force_yml "${stores[@]}" "${@:2}"; }
after() { echo "path:pretrain_network_${2:-g}=experiments/bundled_$1/models/net_${2:-g}_latest.pth"; }
film() { if [ ! -d "$1" ]; then "$PYTHON" scripts/bundled_model/make_photo_clips.py "$@"; fi; }
compress() { # CLIPS STORE: what the trainings after it learn on
  dlvr data prepare "$1" "$2.lmdb" --degradation realistic --preset phone --copies 3
  stores=("datasets:train:dataroot_gt=$2.lmdb" "datasets:train:dataroot_lq=[$(seq -s , -f "$2_realisticx4_%g.lmdb" 0 2)]")
}
fine_tune() { # FROM NAME ITERATIONS [OPTIONS]: goes on with G and T
  train train_SteadyNet_small_DiscriminativeSpace "name=bundled_$2" "$(after "$1")" "$(after "$1" t)" \
    train:init_t_iters=0 "train:total_iter=$3" "train:scheduler:periods=[$3]" "${@:4}"
}

data=datasets/bundled out=experiments/bundled_$model
film $data
compress $data ${data}_phone
train pretrain_SteadyNet_small name=bundled_phone_pretrained

if [ $model = phone ]; then
  train train_SteadyNet_small_DiscriminativeSpace name=bundled_phone "$(after phone_pretrained)"
  # Far scenes teach where texture is missing, plain ones where none is.
  film ${data}_mixed --clips 400 --seed 1 --scenes far near far plain far
  compress ${data}_mixed ${data}_mixed
  fine_tune phone phone_mixed 2000 train:optim_g:lr=0.0015 train:perceptual_opt:{loss_weight=6,delta=1} \
    datasets:train:{gt_size=128,num_frame=4} network_g:burn_in=6
  last=phone_mixed
  settings=(train:optim_g:lr=0.001 train:perceptual_opt:{loss_weight=13,delta=1}
    'train:pixel_opt={type: AmplitudeLoss, loss_weight: 3.0, amplitude_weight: 1.5}')
else
  dlvr data prepare $data $data.lmdb --degradation BI
  stores=("datasets:train:dataroot_gt=$data.lmdb" "datasets:train:dataroot_lq=${data}_BIx4.lmdb")
  train pretrain_SteadyNet_small name=bundled_photographs_pretrained "$(after phone_pretrained)" \
    train:total_iter=1200 'train:scheduler:periods=[1200]'
  train train_SteadyNet_small_DiscriminativeSpace name=bundled_photographs "$(after photographs_pretrained)" \
    train:total_iter=1500 'train:scheduler:periods=[1000]'
  last=photographs
  settings=(train:optim_g:lr=0.0005 train:pixel_opt:loss_weight=4)
fi

# Samples have six frames, scenes hundreds. The burn-in that bridges this is slow, so it comes last.
fine_tune $last ${last}_long 400 "${settings[@]}" network_g:burn_in=40 datasets:train:batch_size_per_gpu=3
dlvr export experiments/bundled_${last}_long/models/net_g_latest.pth $out/$model.safetensors --force
dlvr export experiments/bundled_${last}_long/models/net_t_latest.pth $out/bundled_t.safetensors --half --force
