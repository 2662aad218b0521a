#!/usr/bin/env bash
# Train footage, footage_x2 and footage_sharp from a folder of photographs and a 4x teacher model.
# This takes about three hours on one CPU core. If interrupted, run the same command again to resume.
# Usage: train_footage.sh PHOTOS TEACHER [OPTION=VALUE ...]    Output: experiments/footage*/footage*.safetensors
# On a CPU without bfloat16 instructions, pass train:amp=~.
# Half of the targets are photographs that the teacher has upscaled, 30% are the photographs themselves, and 20% are
# generated line art and text. Each input is filmed with a moving camera, and then blurred, previously upscaled,
# compressed or left nearly clean. footage_sharp adds saturated text and dither, and is blended with 35% of footage.
set -euo pipefail
usage='usage: train_footage.sh PHOTOS TEACHER [OPTION=VALUE ...]'
photos=$(realpath -- "${1:?$usage}") teacher=${2:?$usage} overrides=("${@:3}")
if [ -e "$teacher" ]; then teacher=$(realpath -- "$teacher"); fi
cd "$(dirname "$0")/../.."
source scripts/setup_env.sh
export DLVR_NEXT=0  # this script runs the next steps itself
export OMP_NUM_THREADS=${OMP_NUM_THREADS:-1}

dlvr() { "$PYTHON" -m dlvr_plugin.cli "$@"; }
after() { echo "path:pretrain_network_g=experiments/$1/models/net_g_latest.pth"; }
train() { # NAME ITERATIONS [OPTIONS]
  dlvr train -opt scripts/bundled_model/footage.yml --auto_resume --force_yml "name=$1" "train:total_iter=$2" \
    "train:scheduler:periods=[$2]" "${@:3}" "${overrides[@]}"
}

"$PYTHON" scripts/bundled_model/make_pairs.py "$photos" "$teacher" datasets/footage
train footage 13000
# The 2x model has the same layers except for the first, so it starts from the 4x model.
train footage_x2 4000 "$(after footage)" path:{strict_load_g=false,param_key_g=params_ema} scale=2 network_g:upscale=2 \
  datasets:train:{seed=1,gt_size=160} train:optim_g:lr=0.002
train footage_tuned 17500 "$(after footage)" path:param_key_g=params_ema train:{optim_g:lr=0.0015,ema_decay=0.995} \
  'train:perceptual_opt={type: LearnedPerceptualLoss, recipe: texture, fidelity_weight: 0.3}' \
  datasets:train:{seed=2,gt_size=128,graphics=0.03} 'datasets:train:sources={photographs: 0.3, teacher: 0.55, drawings: 0.15}'
# The fine-tuned model frays outlines and has too much grain. Blending it with footage reduces both.
mkdir -p experiments/footage_sharp/models
dlvr blend experiments/{footage,footage_tuned}/models/net_g_latest.pth --share 0.65 --force \
  -o experiments/footage_sharp/models/net_g_latest.pth
for model in footage footage_x2 footage_sharp; do
  dlvr export experiments/$model/{models/net_g_latest.pth,$model.safetensors} --half --force
done
