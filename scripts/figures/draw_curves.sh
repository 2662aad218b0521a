#!/usr/bin/env bash
# Generate curves.png from the runs of options/sweep/photos_IMDN.yml.
# Usage: scripts/figures/draw_curves.sh CALENDAR_FRAME CITY_FRAME [FLAGS OF judge.py]
set -euo pipefail
runs=experiments/photos_IMDN
python scripts/benchmarks/judge.py Pretrained=experiments/pretrained_models/imdn_x4.pth \
  "L1 + LearnedPerceptualLoss=${runs}_Texture-30000_seed0" "L1 + VGG16=${runs}_VGG-3000_seed0" \
  "L1 + VGG16 + U-Net GAN=${runs}_VGG-and-GAN-3000_seed0" "L1=${runs}_L1-3000_seed0" \
  --opt options/published/train_IMDN_photos.yml --curves --out results/curves --gt datasets/photos/test "$@"
cp results/curves/curves.png docs/images/curves.png
