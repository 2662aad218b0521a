#!/usr/bin/env bash
# Train a model of the package (SteadyNet, x4) on pictures that may be passed on: about an hour of a core. Started again,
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
after() { echo "path:pretrain_network_g=experiments/bundled_$1/models/net_g_latest.pth"; }

data=datasets/bundled out=experiments/bundled_$model
if [ ! -d $data ]; then "$PYTHON" scripts/bundled_model/make_photo_clips.py $data; fi
dlvr data prepare $data ${data}_phone.lmdb --degradation realistic --preset phone --copies 3
versions=$(seq -s , -f "${data}_phone_realisticx4_%g.lmdb" 0 2)
stores=("datasets:train:dataroot_gt=${data}_phone.lmdb" "datasets:train:dataroot_lq=[$versions]")
train pretrain_SteadyNet_small name=bundled_phone_pretrained

if [ $model = phone ]; then
  train train_SteadyNet_small_DiscriminativeSpace name=bundled_phone "$(after phone_pretrained)"
  weights=(train:pixel_opt:loss_weight=2.5 train:perceptual_opt:loss_weight=6 train:perceptual_opt:delta=1)
else
  dlvr data prepare $data $data.lmdb --degradation BI
  stores=("datasets:train:dataroot_gt=$data.lmdb" "datasets:train:dataroot_lq=${data}_BIx4.lmdb")
  train pretrain_SteadyNet_small name=bundled_photographs_pretrained "$(after phone_pretrained)" \
    train:total_iter=1200 'train:scheduler:periods=[1200]'
  train train_SteadyNet_small_DiscriminativeSpace name=bundled_photographs "$(after photographs_pretrained)" \
    train:total_iter=1500 'train:scheduler:periods=[1000]'
  weights=(train:pixel_opt:loss_weight=4)
fi

# Samples have six frames, scenes hundreds. The burn-in that bridges this is slow, so it comes last.
train train_SteadyNet_small_DiscriminativeSpace name=bundled_${model}_long "$(after $model)" "${weights[@]}" \
  path:pretrain_network_t=$out/models/net_t_latest.pth network_g:burn_in=40 datasets:train:batch_size_per_gpu=3 \
  train:init_t_iters=0 train:total_iter=400 'train:scheduler:periods=[400]' train:optim_g:lr=0.0005
result=${out}_long/models/net_g_latest.pth
if [ $model = phone ]; then # the training before is the sharper, the last one the steadier
  dlvr blend $out/models/net_g_latest.pth $result --share 0.7 -o $out/blended.pth --force
  result=$out/blended.pth
fi
dlvr export $result $out/$model.safetensors --force
dlvr export ${out}_long/models/net_t_latest.pth $out/bundled_t.safetensors --half --force
