# shellcheck shell=bash
# Reads e2e/releases/list. Sourced after settings.sh, never run.
# shellcheck disable=SC2034 # the variables are for the scripts that source this

history=${MQTT_HISTORY:-$ROOT}

# find_release RELEASE: sets $release and $commit from a number, a commit or "last". A commit need not be in the list.
find_release() {
  local name listed
  release='' commit=''
  if [[ $1 =~ ^[0-9a-f]{7,40}$ ]]; then release=${1:0:7} commit=$1; fi
  while read -r name listed _; do
    if [[ $1 = last || $1 = "$name" || $1 = "$listed"* ]]; then release=$name commit=$listed; fi
  done < <(grep '^[^#]' "$ROOT/e2e/releases/list")
  [ -n "$release" ] || fail "there is no release '$1'" "name one of e2e/releases/list, a commit, or 'last'"
}
