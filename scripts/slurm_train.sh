#!/usr/bin/env bash
# Train on Slurm with BasicSR's script. The job saves before its time limit, requeues itself and resumes.
# Usage, with the environment active: sbatch [SBATCH FLAGS] scripts/slurm_train.sh OPTION_FILE [TRAINING FLAGS]
# Request one task per GPU, for example with: --nodes=2 --ntasks-per-node=4 --gpus-per-node=4 --time=04:00:00
#SBATCH --job-name=dlvr
#SBATCH --cpus-per-task=4
#SBATCH --signal=USR1@120
#SBATCH --requeue
#SBATCH --open-mode=append
set -uo pipefail
if [ $# -eq 0 ] || [ -z "${SLURM_JOB_ID:-}" ]; then
  sed -n '2,4s/^# //p' "$0" >&2
  exit 2
fi

log=$(mktemp) || exit
# Slurm sends the signal only to the tasks of srun. Killing them after the first exit would change the exit code.
{
  srun --cpus-per-task="$SLURM_CPUS_PER_TASK" --kill-on-bad-exit=0 --wait=600 \
    "${PYTHON:-python}" -m basicsr.train --launcher slurm --auto_resume -opt "$@" 2>&1 >&3 | tee "$log" >&2
  code=${PIPESTATUS[0]}
} 3>&1
saves=$(grep -cE 'Saving models and training states|Stopped and saved' "$log")
rm "$log"
# Without the safeguards, the signal kills the run, and the exit code is the same as after a clean stop.
if [ "$code" -eq $((128 + $(kill -l USR1))) ]; then
  if [ "$saves" -gt 0 ]; then exec scontrol requeue "$SLURM_JOB_ID"; fi
  echo 'The job saved nothing, so it is not requeued. Lower logger.save_checkpoint_freq, or raise --time.' >&2
fi
exit "$code"
