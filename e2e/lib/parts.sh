# shellcheck shell=bash
# Runs the parts of e2e/test or e2e/soak one after another, and reports on them. Sourced after settings.sh, never run.
#
# The script names its parts in PARTS, and has a function part_NAME for each. A part ends at its first failing command.
# If the script has a function `check_evidence PART LOG`, that can still fail a part that has ended well.

TIER=e2e/${0##*/}
PART_LOGS=$CACHE/${0##*/}-logs
PART_SECONDS_MAX=${PART_SECONDS_MAX:-2700}
# With the lines around them, the causes of all failures fit the last 40 lines of the output.
REPORT_LINES_MAX=36

scratch=$(mktemp -d)
process_groups=() idle_groups=() times=() failed=()

end_process_groups() {
  local group
  for group in "${process_groups[@]}"; do kill -- "-$group" 2>/dev/null || true; done
  process_groups=()
}
trap 'process_groups+=("${idle_groups[@]}"); end_process_groups; rm -rf "$scratch"' EXIT

# while_idle COMMAND…: runs it in the background and without output, whenever the parts leave a core unused.
while_idle() {
  set -m
  (chrt --idle --pid 0 "$BASHPID" && "$@") </dev/null &>/dev/null &
  idle_groups+=($!)
  set +m
}

# check_arguments ARGUMENT…: answers --list and --help, and refuses what is no part.
check_arguments() {
  local argument
  for argument in "$@"; do
    case $argument in
    --list) printf '%s\n' "${PARTS[@]}" && exit ;;
    --help | -h) sed -n '1d; /^#/!q; s/^# \?//p' "$ROOT/$TIER" && echo "  parts: ${PARTS[*]}" && exit ;;
    *) [[ " ${PARTS[*]} " == *" $argument "* ]] || fail "there is no part '$argument'" "choose among: ${PARTS[*]}" ;;
    esac
  done
}

# run_part PART: runs it until it ends or times out, and adds it to `failed` if it does not pass.
run_part() {
  local part=$1 log=$PART_LOGS/$1.log began=$SECONDS status=0 ended result=passed
  mkdir -p "$PART_LOGS"
  say "== $TIER $part"
  # Each job gets a process group, so that nothing that a part has started outlives it.
  set -m
  ("part_${part//-/_}" 2>&1 | tee "$log") </dev/null &
  process_groups=($!)
  sleep "$PART_SECONDS_MAX" &
  process_groups+=($!)
  set +m
  wait -n -p ended "${process_groups[@]}" || status=$?
  if [ "$ended" != "${process_groups[0]}" ]; then
    echo "error: the part has not ended within $PART_SECONDS_MAX s" | tee -a "$log"
    status=1
  fi
  end_process_groups
  if ((status == 0)) && declare -F check_evidence >/dev/null; then
    check_evidence "$part" "$log" >"$scratch/objections" || status=1
    tee -a "$log" <"$scratch/objections"
  fi
  if ((status != 0)); then
    failed+=("$part")
    result=FAILED
  fi
  times+=("$(printf '%5d s  %s  %s' $((SECONDS - began)) "$result" "$part")")
}

has_failed() { [[ " ${failed[*]} " == *" $1 "* ]]; }

# causes LOG LINES: why tests have failed, else the compiler's errors, else the end of the log.
causes() {
  local found
  # libtest prints a test's output before its cause, and libtest-mimic only the cause.
  found=$(awk '
    /^---- .* ----$/ { in_failure = 1; left = ($0 ~ / stdout ----$/) ? 0 : 5; next }
    /^test result:/ { in_failure = 0 }
    /^(stack backtrace:|note: run with|failures:)/ { left = 0 }
    in_failure && /panicked at|^Error: |repeat it:/ { left = 5 }
    left > 0 && NF { print; left-- }' "$1")
  [ -n "$found" ] || found=$(awk '
    /^error(\[E[0-9]+\])?: / && !/test failed|targets? failed|could not compile/ { left = 2 }
    left > 0 && NF { print; left-- }' "$1")
  if [ -n "$found" ]; then head -n "$2" <<<"$found"; else grep . "$1" | tail -n "$2" || true; fi | cut -c1-400
}

# report [VARIABLE=VALUE]: the times, then each failure with its cause and the command that repeats it. Fails if a part did.
report() {
  local part log tests lines
  printf '\n'
  printf '%s\n' "${times[@]}"
  if ((${#failed[@]} == 0)); then
    say "all passed"
    return
  fi
  lines=$((REPORT_LINES_MAX / ${#failed[@]} - 2))
  for part in "${failed[@]}"; do
    log=$PART_LOGS/$part.log
    tests=$(sed -n '/^failures:$/,/^test result:/s/^    \([a-z][a-z0-9_:]*\)$/\1/p' "$log" | sort -u | paste -sd,)
    echo "FAILED: $part; its whole output is in $log"
    causes "$log" $((lines > 0 ? lines : 1)) | sed 's/^/    /'
    echo "  to repeat it: ${1:+$1 }${tests:+ONLY=$tests }$TIER $part"
  done
  exit 1
}
