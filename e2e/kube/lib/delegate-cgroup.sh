#!/bin/bash
# delegate-cgroup.sh ROOT NAME: makes the cgroup v2 group ROOT/NAME/sys, and gives the children of ROOT/NAME every controller of ROOT.
set -euo pipefail
root=$1 name=$2

enable_controllers() {
  local controllers controller
  read -ra controllers <"$1/cgroup.controllers"
  for controller in "${controllers[@]}"; do echo "+$controller" >"$1/cgroup.subtree_control" || return; done
}

# Only the machine's own root group may have both processes and controllers for its children. The root that a container sees is an
# ordinary group, which `cgroup.type` shows: its processes move to a child first.
if [ -e "$root/cgroup.type" ]; then
  mkdir -p "$root/init"
  # Processes that start meanwhile need another round, and those that end meanwhile cannot be moved.
  for _ in {1..20}; do
    mapfile -t processes <"$root/cgroup.procs"
    ((${#processes[@]} > 0)) || break
    for process in "${processes[@]}"; do echo "$process" 2>/dev/null >"$root/init/cgroup.procs" || true; done
  done
fi
mkdir -p "$root/$name/sys"
if ! enable_controllers "$root" || ! enable_controllers "$root/$name"; then
  echo "the controllers of $root cannot be enabled for $name: a container needs --privileged and a cgroup namespace of its own" >&2
  exit 1
fi
