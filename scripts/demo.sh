#!/usr/bin/env bash
# End-to-end demo: create clips, fine-tune a small pretrained EDVR with the learned loss, test, and restore a video.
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
export DLVR_NEXT=0  # this script runs the next steps itself
pair='learned loss:pretrained'
logs=results/demo_logs textures=datasets/demo_textures
mkdir -p "$logs"

step() {  # step TITLE LOG COMMAND...: run a command, log its full output, and show only the progress lines
  local title=$1 log=$logs/$2
  shift 2
  printf '\n== %s\n' "$title"
  if ! "$@" > >(tee "$log" | grep --line-buffered -E ' iter:|# psnr|# ssim|# tof|frames (of|from)|ERROR') 2>&1; then
    printf 'This step failed. The full output is in %s. Last lines:\n' "$log" >&2
    tail -n 15 "$log" >&2
    return 1
  fi
}

printf '\n== Create the demo clips (real textures, known motion) as PNG frames and raw LMDB datasets\n'
if [ ! -d datasets/demo ]; then "$PYTHON" scripts/data_preparation/make_demo_clips.py datasets/demo; fi
if [ ! -d $textures ]; then "$PYTHON" scripts/data_preparation/make_demo_clips.py --textures $textures; fi
"$PYTHON" -m dlvr_plugin.cli data prepare datasets/demo/train_sharp datasets/demo/train_sharp.lmdb \
  --lq-source datasets/demo/train_sharp_bicubic/X4 --lq-target datasets/demo/train_sharp_bicubic_X4.lmdb
"$PYTHON" -m dlvr_plugin.cli data show options/demo/2_learned_loss.yml --out results/demo_samples.png

step 'Adapt the pretrained EDVR (x4) to these clips with a pixel loss: 100 iterations' 1_pretrain.log \
  "$PYTHON" -m basicsr.train -opt options/demo/1_pretrain.yml --force_yml "manual_seed=$seed"
step 'Fine-tune it with L1 and LearnedPerceptualLoss: 1,000 iterations' 2_learned_loss.log \
  "$PYTHON" -m basicsr.train -opt options/demo/2_learned_loss.yml --force_yml "manual_seed=$seed" \
  'datasets:train:exclude_clips=["000","005","007"]'
step 'Restore the test clips with the pretrained EDVR' 3_test_pretrained.log \
  "$PYTHON" -m basicsr.test -opt options/demo/3_test_textures.yml --force_yml name=demo_3_test_pretrained \
  path:pretrain_network_g=experiments/demo_1_pretrain/models/net_g_latest.pth path:param_key_g=params
step 'Restore them with the fine-tuned EDVR' 3_test.log \
  "$PYTHON" -m basicsr.test -opt options/demo/3_test_textures.yml

step 'Restore a held-out clip to a video file with dlvr restore' 4_restore.log \
  "$PYTHON" -m dlvr_plugin.cli restore datasets/demo/train_sharp_bicubic/X4/000 --fps 24 \
  --model experiments/demo_2_learned_loss/models/net_g_latest.pth -o results/demo_restored.mp4 --force

printf '\n== Compare both models on held-out clips of fur, grass and gravel\n'
"$PYTHON" -m dlvr_plugin.cli evaluate --gt $textures --out results/demo_textures \
  --metrics lpips sharpness psnr ssim tof grid --missing leave-out "${lpips[@]}" --results \
  pretrained=results/demo_3_test_pretrained/visualization/textures \
  'learned loss=results/demo_3_test_textures/visualization/textures'
for clip in fur grass gravel; do
  "$PYTHON" -m dlvr_plugin.cli figure crops --evaluation results/demo_textures --clip $clip --frame 10 --box 8 8 112 144 \
    --out results/demo_$clip.png
done
"$PYTHON" -m dlvr_plugin.cli report results/demo_textures --title 'Demo' --pairs "$pair"

"$PYTHON" scripts/demo_summary.py "$pair"
