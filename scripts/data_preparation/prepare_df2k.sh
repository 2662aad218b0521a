#!/usr/bin/env bash
# Prepare photographs for Real-ESRGAN: the list of training images, and a validation set with fixed degradations.
# Usage: scripts/data_preparation/prepare_df2k.sh [FOLDER] [dlvr data prepare flags]
# FOLDER (default: datasets/DF2K) must contain DF2K_HR (training images) and DIV2K_valid_HR (validation images).
# If Real-ESRGAN's own scripts have already written the list, it is used instead of DF2K_HR.
set -euo pipefail
root=datasets/DF2K
source "$(dirname "$0")/root_argument.sh"
list=$root/meta_info/meta_info_DF2Kmultiscale+OST_sub.txt

if [ -e "$list" ]; then
  echo "Using the existing $list. If the training images have changed, delete it and run this script again." >&2
else
  images=$(cd "$root" && find -L DF2K_HR -type f ! -name '.*' | grep -iE '\.(png|jpe?g|webp|bmp|tiff?)$' | sort) || {
    echo "Found no images in $root/DF2K_HR. Put the training images there." >&2 && exit 1
  }
  if name=$(grep -m 1 ' ' <<<"$images"); then
    echo "BasicSR cannot read '$root/$name'. Remove the spaces from all file names." >&2 && exit 1
  fi
  mkdir -p "$root/meta_info"
  printf '%s\n' "$images" >"$list"
fi
dlvr data prepare "$root/DIV2K_valid_HR" "$root/val/GT" --degradation realistic --lq-target "$root/val/LQ" "$@"
