#!/usr/bin/env bash
# Train on Slurm with BasicSR's script. At its time limit or when preempted, the job saves, is requeued and resumes.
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

job=$SLURM_JOB_ID
# The number of one job of an array also stands for the whole array.
if [ -n "${SLURM_ARRAY_TASK_ID:-}" ]; then job=${SLURM_ARRAY_JOB_ID}_$SLURM_ARRAY_TASK_ID; fi
time_is_up=$((128 + $(kill -l USR1))) terminated=$((128 + $(kill -l TERM)))
code=1 failure='' timer='' has_started=false has_saved=false is_cancelled=false

# Succeed if Slurm is ending the job, after a cancellation, the time limit or a preemption without a grace time.
is_ending() {
  details=$(scontrol show job "$job")
  [[ $details =~ JobState=([A-Z_]+) ]] && [ "${BASH_REMATCH[1]}" != RUNNING ]
}

# This signals only the tasks, and the job continues. For a job that is ending, scancel would retry until it is killed.
stop_tasks() { is_ending || scancel --quiet --signal=TERM "$job"; }

# Run the tasks, and print their log and then their exit code.
run_tasks() {
  trap '' TERM
  # Killing the tasks after the first exit would change the exit code of a clean stop.
  srun --cpus-per-task="$SLURM_CPUS_PER_TASK" --kill-on-bad-exit=0 --wait=600 \
    "${PYTHON:-python}" -m basicsr.train --launcher slurm --auto_resume -opt "$@" 2>&1 >&3
  echo "dlvr: srun exited with $?"
}

# The other tasks would wait for one that has failed. Stop them, after they have had time to report their own errors.
note_exit() {
  if [ -n "$failure" ] || [ "$1" -eq "$time_is_up" ] || [ "$1" -eq "$terminated" ]; then return; fi
  failure=$1
  { sleep 15 && stop_tasks; } </dev/null >/dev/null 2>&1 3>&- &
  timer=$!
}

# Outlive a cancellation, so that the job's output includes the last save.
trap 'is_cancelled=true; stop_tasks 2>/dev/null' TERM
exec 3>&1
while IFS= read -r line; do
  case $line in
  *'dlvr: srun exited with '*)
    code=${line##* }
    printf '%s' "${line%dlvr: srun exited with *}" >&2 # the tasks may have left a line unfinished
    continue
    ;;
  *'Start training from'*) has_started=true ;;
  *'Saving models and training states'* | *'Stopped and saved'*) has_saved=true ;;
  *'srun: error: '*': Exited with exit code '*) note_exit "${line##* }" ;;
  *'srun: error: '*': Terminated' | *'srun: error: '*': User defined signal 1') ;;
  *'srun: error: '*': task '[0-9]* | *'srun: error: '*': tasks '[0-9]*) note_exit 1 ;;
  esac
  printf '%s\n' "$line" >&2
done < <(run_tasks "$@")
if [ -n "$timer" ]; then kill "$timer" 2>/dev/null; fi
if [ "$code" -eq 0 ]; then exit 0; fi

# scontrol would also requeue a job that has been cancelled. Without a grace time, Slurm requeues a preempted job itself.
if is_ending; then exit "$code"; fi
if [[ $details =~ PreemptTime=[^N] ]]; then exec scontrol requeue "$job"; fi
# Without the safeguards, the signal kills the run, and the exit code is the same as after a clean stop.
if [ "$code" -eq "$time_is_up" ] && ! $is_cancelled; then
  if $has_saved; then exec scontrol requeue "$job"; fi
  if $has_started; then
    echo 'The job saved nothing, so it is not requeued. Lower logger.save_checkpoint_freq, or raise --time.' >&2
  else
    echo 'Training had not started, so the job is not requeued. Check the output above, or raise --time.' >&2
  fi
fi
if [ "$code" -eq "$terminated" ]; then exit "${failure:-$code}"; fi
exit "$code"
