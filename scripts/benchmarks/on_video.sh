#!/usr/bin/env bash
# Fine-tune BasicVSR with BasicSR's own scripts, and print the table for Vid4. Interrupted training resumes.
# Usage: bash scripts/benchmarks/on_video.sh [FLAGS OF dlvr evaluate]
# It requires Vid4 and the official weights, and downloads the photographs and the weights of the metrics.
set -euo pipefail
cd "$(dirname "$0")/../.."
export DLVR_NEXT=0  # this script runs the next steps itself
official=experiments/pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth clips=datasets/clean_clips results=()
for required in $official datasets/Vid4/GT; do
  if [ ! -e $required ]; then echo "$required is missing. See the section BasicVSR in docs/results.md." >&2 && exit 1; fi
done

restore() {  # restore NAME CHECKPOINT KEY
  python -m basicsr.test -opt options/published/test_BasicVSR.yml \
    --force_yml "name=test_BasicVSR_$1" "path:pretrain_network_g=$2" "path:param_key_g=$3"
  results+=("$1=results/test_BasicVSR_$1/visualization/clips")
}
fine_tune() {  # fine_tune NAME OPTION
  python -m basicsr.train -opt options/published/train_BasicVSR_clean.yml --auto_resume \
    --force_yml "name=clean_BasicVSR_$1" "$2"
  restore "$1" "experiments/clean_BasicVSR_$1/models/net_g_1000.pth" params_ema
}

python scripts/benchmarks/clean_photos.py datasets/clean_photos
if [ ! -d $clips ]; then
  python scripts/bundled_model/make_panned_clips.py datasets/clean_photos/train $clips \
    --frames 7 --size 176 176 --speeds 1 1 0.05
fi
python scripts/benchmarks/cache_basicvsr.py $official $clips ${clips}_cache
restore official $official params
fine_tune L1 'train:perceptual_opt=~'
for seed in 0 1 2; do fine_tune seed$seed manual_seed=$seed; done
dlvr evaluate --gt datasets/Vid4/GT --results "${results[@]}" --metrics dists lpips psnr tof tlp grid \
  --out results/on_video "$@"
