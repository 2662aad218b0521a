# shellcheck shell=bash
# Expose only the first visible GPU. BasicSR would multiply the batch size by their number, which changes the results.
# The flag --device cuda:N selects another one. Source this file after calling read_flags.
gpu=0
for index in ${flags[@]+"${!flags[@]}"}; do
  if [[ ${flags[index]} == cuda:* ]]; then gpu=${flags[index]#cuda:} && flags[index]=cuda; fi
done
if [ -n "${CUDA_VISIBLE_DEVICES+set}" ]; then gpu=$(cut -d, -f$((gpu + 1)) <<<"$CUDA_VISIBLE_DEVICES,"); fi
export CUDA_VISIBLE_DEVICES=$gpu
