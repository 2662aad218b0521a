#!/usr/bin/env bash
# Prepare the REDS4 test set (REDS clips 000, 011, 015 and 020) as folders of PNG frames.
# Usage: scripts/data_preparation/prepare_reds4.sh [FOLDER] [dlvr data prepare flags]
# FOLDER (default: datasets/REDS) must contain train_sharp and train_sharp_bicubic/X4. The script creates REDS4/GT and
# REDS4/BIx4 next to FOLDER.
set -euo pipefail
root=datasets/REDS
source "$(dirname "$0")/root_argument.sh"
target=$(dirname "$root")/REDS4
exec dlvr data prepare "$root/train_sharp" "$target/GT" --clips 000 011 015 020 \
  --lq-source "$root/train_sharp_bicubic/X4" --lq-target "$target/BIx4" "$@"
