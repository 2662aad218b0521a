#!/usr/bin/env bash
# End-to-end demo: fine-tune a small EDVR with the paper's method and with the learned loss, and test it on four clips.
# It runs both side by side on two CPU cores. docs/tutorial.md explains each step.
# Usage: scripts/demo.sh [--seed N] [--lpips-weights FILE]. Without FILE, the LPIPS weights are downloaded once.
set -euo pipefail
seed=0 lpips=() weights=()
while [ $# -gt 0 ]; do
  case $1 in
    --seed)
      seed=${2:?--seed requires a number}
      if ! [[ $seed =~ ^([+]?[0-9][0-9_]*|0[xb][[:xdigit:]]+|-0)$ ]]; then  # YAML's spellings of an integer
        printf -- '--seed must be a non-negative integer, got %s.\n' "$seed" >&2 && exit 2
      fi
      shift 2
      ;;
    --lpips-weights)
      file=$(realpath -- "${2:?--lpips-weights requires a file}")
      if [ ! -f "$file" ]; then printf '%s is not a file.\n' "$2" >&2 && exit 1; fi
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
export DLVR_NEXT=0 DLVR_ROOT=.  # this script runs the next steps itself, and expects their results here
logs=results/demo_logs data=datasets/demo_video
mkdir -p "$logs"
# A second demo would archive the results that the first is about to evaluate. Not every system has flock.
if command -v flock >/dev/null && exec 9<"$logs" && { flock -n -E 75 9 2>/dev/null; [ $? = 75 ]; }; then
  echo 'The demo is already running in this checkout. Wait for it to finish.' >&2 && exit 1
fi
DLVR_EXTRAS='[demo]'
source scripts/setup_env.sh

gpus=${CUDA_VISIBLE_DEVICES-0}
export CUDA_VISIBLE_DEVICES=${gpus%%,*}  # BasicSR would multiply the batch by the number of GPUs
export OMP_NUM_THREADS=${OMP_NUM_THREADS:-1}  # the networks are too small to profit from more
# Let glibc reuse freed tensors instead of returning their pages to the system after every operator.
export MALLOC_MMAP_THRESHOLD_=33554432 MALLOC_TRIM_THRESHOLD_=268435456

# Background jobs ignore Ctrl-C, and must also end if another step fails.
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
pids=() names=()

start() {  # start NAME ARGUMENT...: run Python in the background, and log its output
  : >"$logs/$1.log"
  "$PYTHON" "${@:2}" >>"$logs/$1.log" 2>&1 &
  pids+=($!) names+=("$1")
}

finish() {  # finish TEXT: wait for the started steps, and show their progress in one line
  local index left started=$SECONDS
  printf '%s ... ' "$1"
  for index in "${!pids[@]}"; do
    while [ -t 1 ] && kill -0 "${pids[index]}" 2>/dev/null; do
      left=$(sed -n 's/.*\[eta: \([0-9][0-9:]*\).*/\1 left/p' "$logs/${names[index]}.log" | tail -n 1)
      printf '\r%s ... %s\033[K' "$1" "$left" && sleep 1
    done
    if [ -t 1 ]; then printf '\r%s ... \033[K' "$1"; fi
    if ! wait "${pids[index]}"; then
      printf '\nThis step failed. The full output is in %s. Last lines:\n' "$logs/${names[index]}.log" >&2
      tail -n 15 "$logs/${names[index]}.log" >&2
      if grep -q "ERROR.*$data" "$logs/${names[index]}.log"; then
        printf 'To create the data again, move %s away and repeat this command.\n' $data >&2
      fi
      exit 1
    fi
  done
  printf '%d s\n' $((SECONDS - started))
  pids=() names=()
}

# Show the fix for an unusable GPU once, instead of leaving it in the logs.
if command -v nvidia-smi >/dev/null; then
  "$PYTHON" -c 'from dlvr_plugin.core.system import choose_device; choose_device(None, "")'
fi

start data scripts/data_preparation/make_demo_data.py $data
finish '[1/4] Preparing the LMDB datasets and the test clips'

for name in train_{paper,learned}; do
  start "$name" -m basicsr.train -opt "options/demo/$name.yml" --force_yml "manual_seed=$seed" ${weights[@]+"${weights[@]}"}
done
finish '[2/4] Fine-tuning edvr-s-pixel with both methods'

results=("bicubic=$data/bicubic" "truth=$data/GT")
for name in pixel paper learned; do
  start "test_$name" -m basicsr.test -opt "options/demo/test_$name.yml"
  results+=("$name=results/demo_test_$name/visualization/video")
done
start test_longer -m basicsr.test -opt options/demo/test_pixel.yml \
  --force_yml name=demo_test_longer path:pretrain_network_g=edvr-s-learned
results+=(longer=results/demo_test_longer/visualization/video)
finish '[3/4] Restoring the test clips, also with the included edvr-s-learned'

start evaluate -m dlvr_plugin.cli evaluate --gt $data/GT --out results/demo_video --jobs 1 --results "${results[@]}" \
  --metrics lpips psnr ssim tof sharpness --skip-frames 1 --missing leave-out ${lpips[@]+"${lpips[@]}"}
finish '[4/4] Computing the metrics'
"$PYTHON" scripts/demo_summary.py
