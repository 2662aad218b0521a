#!/usr/bin/env bash
# Fine-tune DMPHN on camera shake with and without LearnedPerceptualLoss, and print the table. Interrupted runs resume.
# Usage: bash scripts/benchmarks/on_deblurring.sh [FLAGS]
# It requires DMPHN's weights, and downloads the photographs and the weights of the metrics.
set -euo pipefail
source "$(dirname "$0")/read_flags.sh"
read_flags '--lpips-weights --dists-weights --device --jobs' "$@"
cd "$(dirname "$0")/../.."
source scripts/benchmarks/one_gpu.sh
export DLVR_NEXT=0  # this script runs the next steps itself
weights=experiments/pretrained_models/dmphn.safetensors
if [ ! -e $weights ]; then echo "$weights is missing. See options/published/dmphn.py." >&2 && exit 1; fi

film() {  # film PHOTOS CLIPS FLAGS...
  if [ ! -d "$2" ]; then python scripts/bundled_model/make_panned_clips.py "$@"; fi
}

python scripts/benchmarks/clean_photos.py datasets/clean_photos
film datasets/clean_photos/train datasets/clean_clips --frames 7 --size 176 176 --speeds 1 1 0.05
film datasets/clean_photos/val datasets/clean_val_clips --frames 2 --size 192 192
dlvr data prepare datasets/clean_val_clips datasets/clean_shake --degradation realistic --preset camera_shake \
  --scale 1 --lq-target datasets/clean_shake_blurred
dlvr sweep run options/sweep/clean_DMPHN.yml --only L1 Excess
dlvr sweep run options/sweep/clean_DMPHN.yml --only Ours Paper --force_yml 'seeds=[0]'
results=()
for run in {L1,Excess}_seed{0,1,2} {Ours,Paper}_seed0; do
  results+=("$run=results/clean_DMPHN_$run/visualization/clips")
done
dlvr evaluate --gt datasets/clean_shake --metrics dists lpips psnr tof --skip-frames 0 --out results/on_deblurring \
  --results "${results[@]}" ${flags[@]+"${flags[@]}"}
