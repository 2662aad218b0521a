#!/usr/bin/env bash
# End-to-end demo: create clips, fine-tune a small pretrained EDVR with the loss network T, test, and restore a video.
# It takes about five minutes on two CPU cores, after the environment has been set up.
# Usage: scripts/demo.sh [--seed N] [--lpips-weights FILE]. Without FILE, the LPIPS weights (233 MB) are downloaded once.
set -euo pipefail
seed=0 lpips=()
while [ $# -gt 0 ]; do
  case $1 in
    --seed) seed=${2:?--seed requires a number} && shift 2 ;;
    --lpips-weights)
      file=$(realpath -- "${2:?--lpips-weights requires a file}")
      if [ ! -f "$file" ]; then printf '%s does not exist.\n' "$2" >&2 && exit 1; fi
      lpips=(--lpips-weights "$file")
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
pair='discriminative space:pretrained'
logs=results/demo_logs
mkdir -p "$logs"

step() {  # step TITLE LOG COMMAND...: run a command, log its full output, and show only the progress lines
  local title=$1 log=$logs/$2
  shift 2
  printf '\n== %s\n' "$title"
  if ! "$@" > >(tee "$log" | grep --line-buffered -E 'iter:|From iteration|# psnr|# ssim|# tof|frames (of|from)|ERROR') 2>&1; then
    printf 'This step failed. The full output is in %s. Last lines:\n' "$log" >&2
    tail -n 15 "$log" >&2
    return 1
  fi
}

printf '\n== Create the demo clips (real textures, known motion) as PNG frames and raw LMDB datasets\n'
if [ ! -d datasets/demo ]; then "$PYTHON" scripts/data_preparation/make_demo_clips.py datasets/demo; fi
"$PYTHON" -m dlvr_plugin.cli data prepare datasets/demo/train_sharp datasets/demo/train_sharp.lmdb \
  --lq-source datasets/demo/train_sharp_bicubic/X4 --lq-target datasets/demo/train_sharp_bicubic_X4.lmdb
"$PYTHON" -m dlvr_plugin.cli data show options/demo/2_discriminative_space.yml --out results/demo_samples.png

step 'Adapt the pretrained EDVR (x4) to these clips with a pixel loss: 100 iterations' 1_pretrain.log \
  "$PYTHON" -m basicsr.train -opt options/demo/1_pretrain.yml --force_yml "manual_seed=$seed"
step 'Train the loss network T for 120 iterations, then alternate T and EDVR for 500' 2_discriminative_space.log \
  "$PYTHON" -m basicsr.train -opt options/demo/2_discriminative_space.yml --force_yml "manual_seed=$seed"
step 'Restore the validation clip with the pretrained EDVR' 3_test_pretrained.log \
  "$PYTHON" -m basicsr.test -opt options/demo/3_test.yml --force_yml name=demo_3_test_pretrained \
  path:pretrain_network_g=experiments/demo_1_pretrain/models/net_g_latest.pth path:param_key_g=params
step 'Restore it with the EDVR trained in the discriminative space' 3_test.log \
  "$PYTHON" -m basicsr.test -opt options/demo/3_test.yml

step 'Restore the same clip to a video file with dlvr restore' 4_restore.log \
  "$PYTHON" -m dlvr_plugin.cli restore datasets/demo/train_sharp_bicubic/X4/000 --fps 24 \
  --model experiments/demo_2_discriminative_space/models/net_g_latest.pth -o results/demo_restored.mp4 --force

printf '\n== Compare both models with bicubic upsampling on the held-out clip 000\n'
clips=datasets/demo
"$PYTHON" scripts/data_preparation/upsample_bicubic.py $clips/train_sharp_bicubic/X4 results/demo_bicubic --clips 000
"$PYTHON" -m dlvr_plugin.cli evaluate --gt $clips/train_sharp --clips 000 --out results/demo_evaluation \
  --metrics lpips sharpness psnr ssim tof grid --missing leave-out "${lpips[@]}" --results bicubic=results/demo_bicubic \
  pretrained=results/demo_3_test_pretrained/visualization/reds4 'discriminative space=results/demo_3_test/visualization/reds4'
"$PYTHON" -m dlvr_plugin.cli figure crops --evaluation results/demo_evaluation --clip 000 --frame 50 --box 16 24 120 160 \
  --out results/demo_comparison.png
"$PYTHON" -m dlvr_plugin.cli report results/demo_evaluation --title 'Demo' --pairs "$pair"

"$PYTHON" scripts/demo_summary.py "$pair"
