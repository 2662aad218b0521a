#!/usr/bin/env bash
# End-to-end demo: fine-tune a small EDVR with the paper's method and with the one-line loss, and compare the results.
# It runs both side by side on two CPU cores. docs/tutorial.md explains each step.
# Usage: scripts/demo.sh [--seed N] [--lpips-weights FILE]. Without FILE, the LPIPS weights (233 MB) are downloaded once.
set -euo pipefail
seed=0 lpips=() weights=()
while [ $# -gt 0 ]; do
  case $1 in
    --seed) seed=${2:?--seed requires a number} && shift 2 ;;
    --lpips-weights)
      file=$(realpath -- "${2:?--lpips-weights requires a file}")
      if [ ! -f "$file" ]; then printf '%s does not exist.\n' "$2" >&2 && exit 1; fi
      lpips=(--lpips-weights "$file") weights=("val:metrics:lpips:weights=$file")
      shift 2
      ;;
    -h | --help)
      sed -n '2,4s/^# //p' "$0"
      exit
      ;;
    *)
      printf 'Unknown argument: %s. Run %s --help for usage.\n' "$1" "$0" >&2
      exit 2
      ;;
  esac
done
cd "$(dirname "$0")/.."
source scripts/setup_env.sh
export DLVR_NEXT=0  # this script runs the next steps itself
logs=results/demo_logs textures=datasets/demo_textures
mkdir -p "$logs"

gpus=${CUDA_VISIBLE_DEVICES-0}
export CUDA_VISIBLE_DEVICES=${gpus%%,*}  # BasicSR would multiply the batch by the number of GPUs
export OMP_NUM_THREADS=${OMP_NUM_THREADS:-1}  # the networks are too small to profit from more
# Let glibc reuse freed tensors instead of returning their pages to the system after every operator.
export MALLOC_MMAP_THRESHOLD_=33554432 MALLOC_TRIM_THRESHOLD_=268435456

# Background jobs ignore Ctrl-C, and must also end if another step fails.
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
pids=() names=()

start() {  # start NAME ARGUMENT...: run Python in the background, log its output, and show only the progress lines
  "$PYTHON" "${@:2}" > >(tee "$logs/$1.log" | grep --line-buffered -E ' iter:|# (psnr|lpips)|frames (of|from)|Training on|ERROR' |
    while IFS= read -r line; do printf '%-18s %s\n' "$1" "${line#* INFO: }"; done) 2>&1 &
  pids+=($!) names+=("$1")
}

finish() {  # wait for the started steps
  local index
  for index in "${!pids[@]}"; do
    if ! wait "${pids[index]}"; then
      printf 'This step failed. The full output is in %s. Last lines:\n' "$logs/${names[index]}.log" >&2
      tail -n 15 "$logs/${names[index]}.log" >&2
      exit 1
    fi
  done
  pids=() names=()
}

# Show the fix for an unusable GPU once, instead of leaving it in the logs.
if command -v nvidia-smi >/dev/null; then
  "$PYTHON" -c 'from dlvr_plugin.core.system import choose_device; choose_device(None, "")'
fi

printf '\n== Create the demo clips (real textures, known motion) as PNG frames and raw LMDB datasets\n'
if [ ! -d $textures ]; then start 0_textures scripts/data_preparation/make_demo_clips.py --textures $textures; fi
if [ ! -d datasets/demo ]; then "$PYTHON" scripts/data_preparation/make_demo_clips.py datasets/demo; fi
"$PYTHON" -m dlvr_plugin.cli data prepare datasets/demo/train_sharp datasets/demo/train_sharp.lmdb \
  --lq-source datasets/demo/train_sharp_bicubic/X4 --lq-target datasets/demo/train_sharp_bicubic_X4.lmdb

printf '\n== Phase 1: pretrain the generator, a small EDVR (x4), with a pixel loss\n'
start 1_pretrain -m basicsr.train -opt options/demo/1_pretrain.yml --force_yml "manual_seed=$seed"
finish

printf '\n== Phases 2 and 3: train the loss network T, then alternate. In parallel: L1 + LearnedPerceptualLoss\n'
for name in 2_finetune_{paper,loss}; do
  start "$name" -m basicsr.train -opt "options/demo/$name.yml" --force_yml "manual_seed=$seed" ${weights[@]+"${weights[@]}"}
done
start 3_test_pretrained -m basicsr.test -opt options/demo/3_test_pretrained.yml
finish

printf '\n== Test both results on held-out clips of fur, grass and gravel\n'
for name in 3_test_{paper,loss}; do start "$name" -m basicsr.test -opt "options/demo/$name.yml"; done
finish

printf '\n== Compare the three models\n'
start 4_evaluate -m dlvr_plugin.cli evaluate --gt $textures --out results/demo_textures --jobs 1 \
  --metrics lpips psnr --missing leave-out ${lpips[@]+"${lpips[@]}"} --results \
  pretrained=results/demo_3_test_pretrained/visualization/textures \
  'paper method=results/demo_3_test_paper/visualization/textures' \
  'learned loss=results/demo_3_test_loss/visualization/textures'
finish
"$PYTHON" scripts/demo_summary.py
