# shellcheck shell=bash
# Timed steps of e2e/test and e2e/soak, in the foreground or in the background. Sourced after settings.sh, never run.

scratch=$(mktemp -d)
declare -A groups=()
end_steps() {
  local group
  for group in "${groups[@]}"; do kill -- "-$group" 2>/dev/null || true; done
  rm -rf "$scratch"
}
trap end_steps EXIT

# step NAME COMMAND…: runs it, and records how long it took. A failure ends the script; `alone` may name the command that repeats it.
step() {
  local name=$1 began=$SECONDS
  shift
  say "== $name"
  "$@" || fail "$name" "the lines above say why; to run this step alone: ${alone:-$*}"
  printf '%5d s, until %5d s  %s\n' $((SECONDS - began)) $SECONDS "$name" >>"$scratch/times"
}

# check NAME COMMAND…: a step that nothing depends on. After a failure the script goes on, and all_passed names it.
check() { (step "$@") || echo "$1: ${alone:-${*:2}}" >>"$scratch/failed"; }

# idly COMMAND…: runs it with the processor time that nothing else wants.
idly() (chrt --idle --pid 0 "$BASHPID" && "$@")

# beside NAME COMMAND…: runs it beside what follows.
beside() {
  local name=$1
  shift
  set -m # a process group of its own, to end it by
  ("$@") >"$scratch/$name.log" 2>&1 &
  groups[$name]=$!
  set +m
}

# join NAME: waits until it has ended, and shows its output.
join() {
  local status=0
  wait "${groups[$1]}" || status=$?
  unset "groups[$1]"
  cat "$scratch/$1.log"
  return $status
}

all_passed() {
  cat "$scratch/times" >&2
  [ ! -e "$scratch/failed" ] || fail "$(cut -d: -f1 "$scratch/failed" | paste -sd';')" "search the output for 'failed'; to run each alone:
$(cat "$scratch/failed")"
  say "all passed"
}
