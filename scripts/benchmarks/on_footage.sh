#!/usr/bin/env bash
# Fine-tune IMDN for compressed video, a GAN model, or the default model of dlvr restore, and print the table.
# Usage: bash scripts/benchmarks/on_footage.sh {compressed,gan,pcarn,realesr,default} [FLAGS]
# It downloads the photographs and all weights, and requires transformers. An interrupted run resumes.
set -euo pipefail
task=${1:-}
case $task in
  compressed | gan | pcarn | realesr | default) ;;
  -h | --help) set -- "$task" --help ;;
  *) echo "Expected compressed, gan, pcarn, realesr or default as the first argument, got '$task'." >&2 && exit 2 ;;
esac
source "$(dirname "$0")/read_flags.sh"
read_flags '--footage --answers --lpips-weights --vgg-weights --curves' "${@:2}"
cd "$(dirname "$0")/../.."
source scripts/benchmarks/one_gpu.sh
python -c 'import importlib.util as u; exit(None if u.find_spec("transformers") else "Run pip install transformers.")'
models=experiments/pretrained_models wdn=experiments/pretrained_models/realesr-general-wdn-x4v3.pth

judge() {
  python scripts/benchmarks/judge.py "$@" --gt datasets/clean_photos/val --out "results/on_footage/$task" ${flags[@]+"${flags[@]}"}
}

python scripts/benchmarks/clean_photos.py datasets/clean_photos
if [[ $task =~ realesr|default && ! -e $wdn ]]; then
  mkdir -p $models
  python -c 'import shutil, sys; from dlvr_plugin.inference.bundled_models import find_model
shutil.move(shutil.copy(find_model("realesr-general-wdn"), sys.argv[1] + ".partial"), sys.argv[1])' $wdn
fi
case $task in
  compressed)
    python scripts/fetch_published.py imdn
    dlvr sweep run options/sweep/compressed_IMDN.yml --only L1 Ours Excess
    runs=experiments/compressed_IMDN
    judge L1=${runs}_L1_seed0 Ours=${runs}_Ours_seed0 Excess=${runs}_Excess_seed0 \
      --opt options/published/train_IMDN_photos.yml --preset web
    ;;
  gan)  # the same task, against a GAN with the same schedule
    python scripts/fetch_published.py imdn
    dlvr sweep run options/sweep/compressed_IMDN.yml --only 'VGG and GAN' Ours Excess
    runs=experiments/compressed_IMDN
    judge GAN=${runs}_VGG-and-GAN_seed0 Ours=${runs}_Ours_seed0 Excess=${runs}_Excess_seed0 \
      --opt options/published/train_IMDN_photos.yml --preset web
    ;;
  pcarn)
    python scripts/fetch_published.py pcarn_m_gan
    dlvr sweep run options/sweep/from_GAN.yml --only PCARN 'PCARN L1'
    judge GAN=$models/pcarn_m_gan_x4.pth Ours=experiments/from_GAN_PCARN_seed0 L1=experiments/from_GAN_PCARN-L1_seed0 \
      --opt options/published/train_PCARN_clean.yml
    ;;
  realesr)
    dlvr sweep run options/sweep/from_GAN.yml --only Real-ESRGAN 'Real-ESRGAN slow' 'Real-ESRGAN L1'
    runs=experiments/from_GAN_Real-ESRGAN
    judge GAN=$wdn Excess=${runs}_seed0 Slow=${runs}-slow_seed0 L1=${runs}-L1_seed0 --preset web
    ;;
  default)
    # Only these sources have licenses that allow shipping the weights.
    mkdir -p datasets/shippable_photos
    for photo in datasets/clean_photos/train/{aerial,budgie,clic,gb82}_*; do
      if [ ! -e "datasets/shippable_photos/${photo##*/}" ]; then cp "$photo" datasets/shippable_photos; fi
    done
    python scripts/bundled_model/make_pairs.py datasets/shippable_photos $wdn datasets/clean_footage
    dlvr sweep run options/sweep/clean_footage.yml
    runs=experiments/clean_footage
    judge Excess=${runs}_Excess_seed0 Bundled=dlvr_plugin/inference/bundled/footage_sharp.safetensors \
      L1=${runs}_L1_seed0 Real-ESRGAN=$wdn --preset web
    ;;
esac
