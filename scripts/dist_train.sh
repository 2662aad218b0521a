#!/usr/bin/env bash
# Distributed training: scripts/dist_train.sh NPROC OPTION_FILE [dlvr_plugin.train flags]
# For multi-node training, set NNODES, NODE_RANK, MASTER_ADDR and optionally MASTER_PORT on each node.
set -euo pipefail
if [ $# -lt 2 ]; then
  sed -n '2,3s/^# //p' "$0" >&2
  exit 2
fi
num_processes=$1 option_file=$2
shift 2
if [ "${NNODES:-1}" -gt 1 ]; then
  where=(--nnodes "$NNODES" --node-rank "${NODE_RANK:?}" --master-addr "${MASTER_ADDR:?}"
    --master-port "${MASTER_PORT:-29500}")
else
  where=(--standalone)
fi
exec "${PYTHON:-python}" -m dlvr_plugin.runs.training.torchrun "${where[@]}" --nproc-per-node "$num_processes" \
  -m dlvr_plugin.train -opt "$option_file" --launcher pytorch "$@"
