#!/usr/bin/env bash
# Fine-tune PCARN-M with LearnedPerceptualLoss, and print the README's table. An interrupted run resumes.
# Usage: bash scripts/benchmarks/against_gan.sh [FLAGS]
# It downloads the photographs, both published PCARN-M models, and the weights of the metrics.
set -euo pipefail
source "$(dirname "$0")/read_flags.sh"
read_flags '--lpips-weights --vgg-weights --device' "$@"
cd "$(dirname "$0")/../.."
source scripts/benchmarks/one_gpu.sh
models=experiments/pretrained_models runs=experiments/clean_PCARN

python scripts/benchmarks/clean_photos.py datasets/clean_photos
python scripts/fetch_published.py pcarn_m_l1
python scripts/fetch_published.py pcarn_m_gan
dlvr sweep run options/sweep/clean_PCARN.yml --only 'Ours 3000' --force_yml 'seeds=[0,1,2]'
dlvr sweep run options/sweep/clean_PCARN.yml --only 'L1 3000'
python scripts/benchmarks/whole_images.py "Published, L1=$models/pcarn_m_l1_x4.pth" \
  "Published, VGG + GAN=$models/pcarn_m_gan_x4.pth" "L1=${runs}_L1-3000_seed0" \
  "L1 + LearnedPerceptualLoss=${runs}_Ours-3000_seed"{0,1,2} \
  --opt options/published/train_PCARN_clean.yml --gt datasets/clean_photos/{Set14,Urban100} --out results/against_gan \
  ${flags[@]+"${flags[@]}"}
