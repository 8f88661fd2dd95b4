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

# beside NAME COMMAND…: runs it beside what follows, with the processor time that nothing else wants.
beside() {
  local name=$1
  shift
  set -m # a process group of its own, to end it by
  (chrt --idle --pid 0 "$BASHPID" && "$@") >"$scratch/$name.log" 2>&1 &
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
  say "all passed"
  cat "$scratch/times" >&2
}
