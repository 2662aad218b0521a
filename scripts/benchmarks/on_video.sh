#!/usr/bin/env bash
# Fine-tune the official BasicVSR, and print the table for Vid4. Interrupted training resumes.
# Usage: bash scripts/benchmarks/on_video.sh {loss,gan,whole,paper} [FLAGS]
# It requires Vid4 and the official weights, and downloads the photographs and the weights of the metrics.
set -euo pipefail
task=${1:-} results=()
case $task in
  loss | gan | whole | paper) ;;
  -h | --help) set -- "$task" --help ;;
  *) echo "Expected loss, gan, whole or paper as the first argument, got '$task'." >&2 && exit 2 ;;
esac
source "$(dirname "$0")/read_flags.sh"
read_flags '--lpips-weights --dists-weights --device --jobs' "${@:2}"
cd "$(dirname "$0")/../.."
source scripts/benchmarks/one_gpu.sh
export DLVR_NEXT=0  # this script runs the next steps itself
official=experiments/pretrained_models/BasicVSR/BasicVSR_Vimeo90K_BIx4-2a29695a.pth vid4=datasets/Vid4/GT
for required in $official $vid4; do
  if [ ! -e $required ]; then echo "$required is missing. See the section BasicVSR in docs/results.md." >&2 && exit 1; fi
done

film() {  # film PART FOLDER FRAMES
  if [ ! -d "$2" ]; then
    python scripts/bundled_model/make_panned_clips.py "datasets/clean_photos/$1" "$2" \
      --frames "$3" --size 176 176 --speeds 1 1 0.05
  fi
}
cache() { python scripts/benchmarks/cache_basicvsr.py $official "$@"; }
train() { python -m basicsr.train -opt "options/published/train_BasicVSR_$1.yml" --auto_resume "${@:2}"; }
frames() {  # frames NAME: the names that start with paper_ are cases of the sweep
  if [[ $1 == paper_* ]]; then local run=paper_BasicVSR_${1#paper_}_seed0; else local run=test_BasicVSR_$1; fi
  echo "results/$run/visualization/clips"
}
blind() {  # blind FOLDER REFERENCE NAME: write pairs for a rater
  python scripts/benchmarks/judge_clips.py "$2=$(frames "$2")" "$3=$(frames "$3")" --out "results/on_video/$1"
}
restore() {  # restore NAME CHECKPOINT KEY [OPTIONS]
  python -m basicsr.test -opt options/published/test_BasicVSR.yml \
    --force_yml "name=test_BasicVSR_$1" "path:pretrain_network_g=$2" "path:param_key_g=$3" "${@:4}"
  results+=("$1=$(frames "$1")")
}
fine_tune() {  # fine_tune NAME ITERATIONS OPTION
  train clean --force_yml "name=clean_BasicVSR_$1" "train:total_iter=$2" "train:scheduler:periods=[$2]" "$3"
  restore "$1" "experiments/clean_BasicVSR_$1/models/net_g_$2.pth" params_ema
}
evaluate() {  # evaluate NAME GT FLAGS: compare the results since the last call
  dlvr evaluate --gt "$2" --results "${results[@]}" --out "results/on_video/$1" "${@:3}" ${flags[@]+"${flags[@]}"}
  results=()
}

python scripts/benchmarks/clean_photos.py datasets/clean_photos
case $task in
  loss)
    film train datasets/clean_clips 7
    cache datasets/clean_clips datasets/clean_clips_cache
    restore official $official params
    fine_tune L1 1000 'train:perceptual_opt=~'
    for seed in 0 1 2; do fine_tune seed$seed 1000 manual_seed=$seed; done
    fine_tune long 3000 manual_seed=0
    ;;
  gan)
    film train datasets/clean_clips 7
    cache datasets/clean_clips datasets/clean_clips_cache
    train clean_GAN
    restore GAN experiments/train_BasicVSR_clean_GAN/models/net_g_2000.pth params_ema
    fine_tune seed0 1000 manual_seed=0
    restore official $official params
    blind gan_blind GAN seed0
    blind gan_control_blind official GAN
    ;;
  whole)
    film train datasets/clean_clips_long 15
    film val datasets/clean_val_long 120
    train whole
    train whole --force_yml name=train_BasicVSR_whole_pixel 'train:perceptual_opt=~'
    train whole --force_yml name=train_BasicVSR_whole_low train:optim_g:lr=0.000025
    restore_all() {  # restore_all SUFFIX [OPTIONS]
      restore "official$1" $official params "${@:2}"
      for name in whole_pixel whole whole_low; do
        restore "$name$1" experiments/train_BasicVSR_$name/models/net_g_500.pth params_ema "${@:2}"
      done
    }
    restore_all _long datasets:test:dataroot_gt=datasets/clean_val_long \
      "datasets:test:clips=['00000','00010','00020','00030','00040']"
    evaluate long datasets/clean_val_long --metrics lpips psnr --clips 000{0..4}0
    restore_all ''
    ;;
  paper)  # to add real footage, cache it into the same folder first
    film train datasets/clean_clips 7
    cache datasets/clean_clips datasets/paper_clips_cache --restored
    cache $vid4 datasets/Vid4_cache
    train paper_T
    sweep=(options/sweep/paper_BasicVSR.yml --jobs 2)
    for ((index = 0; index < ${#flags[@]}; index += 2)); do
      if [ "${flags[index]}" = --lpips-weights ]; then sweep+=(--force_yml "measure:lpips_weights=${flags[index + 1]}"); fi
    done
    dlvr sweep run "${sweep[@]}"
    dlvr sweep table paper_BasicVSR
    python scripts/figures/draw_schedule.py
    restore official $official params
    for name in paper_{L1,Adv-VGG,Ours}; do results+=("$name=$(frames $name)"); done
    cache datasets/clean_clips datasets/clean_clips_cache
    fine_tune seed0 1000 manual_seed=0
    blind paper_against_official official paper_Ours
    blind paper_gan_against_official official paper_Adv-VGG
    blind paper_l1_against_official official paper_L1
    blind paper_against_paper_gan paper_Adv-VGG paper_Ours
    blind against_paper paper_Ours seed0
    blind against_paper_gan paper_Adv-VGG seed0
    ;;
esac
evaluate "$task" $vid4 --metrics dists lpips psnr tof tlp grid
