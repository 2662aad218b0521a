#!/usr/bin/env bash
# Train the default models, footage and footage_x2, from a folder of photographs and a 4x teacher model.
# Each of the stages takes less than an hour on one CPU core. If interrupted, run the same command again to resume.
# Usage: train_footage.sh PHOTOS TEACHER [OPTION=VALUE ...]    Output: experiments/footage*/footage*.safetensors
# On a CPU without bfloat16 instructions, pass train:amp=~.
set -euo pipefail
usage='usage: train_footage.sh PHOTOS TEACHER [OPTION=VALUE ...]'
photos=$(realpath -- "${1:?$usage}") teacher=${2:?$usage} overrides=("${@:3}")
if [ -e "$teacher" ]; then teacher=$(realpath -- "$teacher"); fi
cd "$(dirname "$0")/../.."
source scripts/setup_env.sh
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
for model in footage footage_x2; do
  dlvr export experiments/$model/{models/net_g_latest.pth,$model.safetensors} --half --force
done
