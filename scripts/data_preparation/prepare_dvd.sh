#!/usr/bin/env bash
# Prepare the training and test datasets of DVD (DeepVideoDeblurring_Dataset) for deblurring.
# Usage: scripts/data_preparation/prepare_dvd.sh [FOLDER] [dlvr data prepare flags]
# FOLDER (default: datasets/DVD) must contain quantitative_datasets/<scene>/{input,GT}, and may contain
# qualitative_datasets/<scene>/input. The script creates train_GT.lmdb and train_input.lmdb (61 scenes), test/GT and
# test/input (10 scenes), and qualitative/input in FOLDER.
set -euo pipefail
root=datasets/DVD
source "$(dirname "$0")/root_argument.sh"
scenes=$root/quantitative_datasets
test_scenes=(720p_240fps_2 IMG_0003 IMG_0021 IMG_0030 IMG_0031 IMG_0032 IMG_0033 IMG_0037 IMG_0039 IMG_0049)

pair() {  # pair GT_TARGET LQ_TARGET FLAG...: prepare the ground-truth and blurry frames
  dlvr data prepare "$scenes" "$1" --subfolder GT --lq-source "$scenes" --lq-subfolder input --lq-target "$2" "${@:3}"
}

pair "$root/train_GT.lmdb" "$root/train_input.lmdb" --exclude-clips "${test_scenes[@]}" "$@"
pair "$root/test/GT" "$root/test/input" --clips "${test_scenes[@]}" "$@"
if [ -d "$root/qualitative_datasets" ]; then
  dlvr data prepare "$root/qualitative_datasets" "$root/qualitative/input" --subfolder input "$@"
fi
echo 'Next, train with an option file for DVD in options/train. See docs/paper_experiments.md.' >&2
