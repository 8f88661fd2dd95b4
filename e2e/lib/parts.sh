# shellcheck shell=bash
# Runs the parts of e2e/test or e2e/soak, and reports on them. Sourced after settings.sh, never run.
#
# The script names its parts in PARTS, and has a function part_NAME for each. A part ends at its first failing command.
# If the script has a function `check_evidence PART LOG`, that can still fail a part that has ended well.

TIER=e2e/${0##*/}
PART_LOGS=$CACHE/${0##*/}-logs
PART_SECONDS_MAX=${PART_SECONDS_MAX:-2700}
# With the lines around them, the causes of all failures fit the last 40 lines of the output.
REPORT_LINES_MAX=36

# Parts may run in several shells, so their results are in files.
scratch=$(mktemp -d)
touch "$scratch/times" "$scratch/failed"
# The process groups of this shell's running part, and of the parts that it has started beside that.
part_groups=() background_groups=()

end_groups() {
  local group
  for group in "$@"; do kill -- "-$group" 2>/dev/null || true; done
}
trap 'end_groups "${part_groups[@]}" "${background_groups[@]}"; rm -rf "$scratch"' EXIT

# The seconds that the cores of the whole machine have worked.
machine_cpu_seconds() { awk -v hertz="$(getconf CLK_TCK)" '$1 == "cpu" { print int(($2 + $3 + $4 + $7 + $8) / hertz) }' /proc/stat; }
MACHINE_CPU_BEFORE=$(machine_cpu_seconds)

# in_background PART…: runs them one after another, beside whatever follows. Each prints its output when it has ended. `wait $!` waits for them.
in_background() {
  set -m
  (
    trap 'end_groups "${part_groups[@]}"' EXIT
    [ -z "${is_idle:-}" ] || chrt --idle --pid 0 "$BASHPID"
    for name in "$@"; do
      run_part "$name" >/dev/null
      flock "$scratch/output.lock" sed "1i== $TIER $name has ended" "$PART_LOGS/$name.log"
    done
  ) </dev/null &
  background_groups+=($!)
  set +m
}

# while_idle PART…: runs them in the background, and only on a core that no other part wants. They get twice the time for that.
while_idle() { is_idle=1 PART_SECONDS_MAX=$((2 * PART_SECONDS_MAX)) in_background "$@"; }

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

# run_part PART: runs it until it ends or times out, and records its times and whether it has passed.
run_part() {
  local part=$1 log=$PART_LOGS/$1.log began=$SECONDS status=0 ended result=passed cpu
  mkdir -p "$PART_LOGS"
  say "== $TIER $part"
  # Each job gets a process group, so that nothing that a part has started outlives it.
  set -m
  (
    trap 'times >"$scratch/$part.cpu"' EXIT
    "part_${part//-/_}" 2>&1 | tee "$log"
  ) </dev/null &
  part_groups=($!)
  sleep "$PART_SECONDS_MAX" &
  part_groups+=($!)
  set +m
  wait -n -p ended "${part_groups[@]}" || status=$?
  if [ "$ended" = "${part_groups[0]}" ]; then
    # `times` prints them as 1m2.345s. It counts the processes that the part has waited for, which the daemons of Kubernetes are not.
    cpu=$(awk -F '[ms]' '{ sum += 60 * ($1 + $3) + $2 + $4 } END { printf "%d", sum }' "$scratch/$part.cpu")
  else
    echo "error: the part has not ended within $PART_SECONDS_MAX s" | tee -a "$log"
    status=1 cpu='?'
  fi
  end_groups "${part_groups[@]}"
  part_groups=()
  if ((status == 0)) && declare -F check_evidence >/dev/null; then
    check_evidence "$part" "$log" >"$scratch/objections" || status=1
    tee -a "$log" <"$scratch/objections"
  fi
  if ((status != 0)); then
    echo "$part" >>"$scratch/failed"
    result=FAILED
  fi
  print_times "$began" $((SECONDS - began)) "$cpu" "$result  $part" >>"$scratch/times"
}

print_times() { printf '%7s  %7s  %7s  %s\n' "$@"; }

has_failed() { grep -qxF "$1" "$scratch/failed"; }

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
  local part log tests lines failed
  printf '\n'
  print_times began elapsed CPU "(seconds)"
  sort -n "$scratch/times"
  print_times 0 "$SECONDS" $(($(machine_cpu_seconds) - MACHINE_CPU_BEFORE)) "all, with the CPU of the whole machine ($(nproc) cores)"
  mapfile -t failed <"$scratch/failed"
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
