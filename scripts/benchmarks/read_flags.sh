# shellcheck shell=bash
# The benchmark scripts pass their flags to their last step, which runs from the root of the checkout. They source this
# file to find mistakes, and to resolve paths, before training starts.

# Expand the result as ${flags[@]+"${flags[@]}"}, because the Bash of macOS treats an empty array as unset.
read_flags() {  # read_flags 'ALLOWED FLAGS' WORDS...: set the array flags
  local flag='' word needs_value=''
  flags=()
  refuse() { echo "$1" >&2 && exit 2; }
  for word in "${@:2}"; do
    if [[ $word == -h || $word == --help ]]; then sed -n '2,4s/^# //p' "$0" && echo "Flags: $1" && exit; fi
    if [[ $word == -* ]]; then
      if [ -n "$needs_value" ]; then refuse "$flag expects a value, got '$word'."; fi
      if [[ " $1 " != *" $word "* ]]; then refuse "Expected one of the flags $1, got '$word'."; fi
      flag=$word
      if [ "$flag" != --curves ]; then needs_value=true; fi
    else
      if [[ -z $needs_value && $flag != --footage ]]; then refuse "'$word' has no flag. The flags are $1."; fi
      needs_value=''
      if [[ $flag =~ ^--(footage|answers|.*-weights)$ ]]; then
        if [ ! -f "$word" ]; then refuse "$flag expects a file, but '$word' is not a file. Check the path."; fi
        if [[ $word != /* ]]; then word=$PWD/$word; fi
      elif [[ $flag == --jobs && ! $word =~ ^[1-9][0-9]*$ ]]; then
        refuse "--jobs expects a positive integer, got '$word'."
      elif [[ $flag == --device && ! $word =~ ^(cpu|mps|cuda(:[0-9]+)?)$ ]]; then
        refuse "--device expects cpu, cuda, cuda:N or mps, got '$word'."
      fi
    fi
    flags+=("$word")
  done
  if [ -n "$needs_value" ]; then refuse "$flag has no value. Pass one, or omit the flag."; fi
}
