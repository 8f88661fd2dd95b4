# shellcheck shell=bash
# What the scripts need from Debian, conda-forge and crates.io. Sourced, never run.

# command:package pairs, or a path where a package brings no command.
NEEDED_PACKAGES="
  containerd:containerd runc:runc /usr/lib/cni/bridge:containernetworking-plugins
  ip:iproute2 iptables:iptables conntrack:conntrack modprobe:kmod sysctl:procps nsenter:util-linux
  age-keygen:age jq:jq openssl:openssl curl:curl buildah:buildah /etc/containers/policy.json:golang-github-containers-common
  gcc:gcc strip:binutils file:file /usr/include/stdio.h:libc6-dev mosquitto_pub:mosquitto-clients mosquitto:mosquitto
"

# What the tests of broker processes need: other people's clients and tools, and the databases.
PROCESS_PACKAGES="mosquitto_pub:mosquitto-clients mosquitto:mosquitto openssl:openssl curl:curl lua5.1:lua5.1 ip:iproute2 pgrep:procps jq:jq age:age"
DATABASE_PACKAGES="psql:postgresql-client /usr/share/doc/postgresql:postgresql setpriv:util-linux redis-server:redis-server pgbouncer:pgbouncer python3:python3
  influxd:influxdb curl:curl"
# What the linters and the client libraries of other languages need.
LANGUAGE_PACKAGES="python3:python3-venv npm:npm go:golang-go"

# install_packages [PAIRS]: those that are missing, and only then does it ask Debian for anything.
install_packages() {
  local pair command missing=()
  for pair in ${1:-$NEEDED_PACKAGES}; do
    command=${pair%%:*}
    if [[ $command == /* ]]; then
      [ -e "$command" ] || missing+=("${pair##*:}")
    else
      command -v "$command" >/dev/null || missing+=("${pair##*:}")
    fi
  done
  ((${#missing[@]} > 0)) || return 0
  say "installing from Debian: ${missing[*]}"
  command -v apt-get >/dev/null || fail "these packages are missing: ${missing[*]}" "this machine has no apt-get: install what holds them by hand"
  mkdir -p "$CACHE"
  {
    # Parts that run side by side take turns.
    flock 8
    # Debian would start a server that takes anybody on all addresses. The tests start their own, on loopback.
    if [[ " ${missing[*]} " == *" influxdb "* && -d /run/systemd/system ]]; then systemctl mask influxdb.service; fi
    apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${missing[@]}"
  } 8>"$CACHE/apt.lock" >>"$CACHE/apt.log" 2>&1 || {
    tail -n 15 "$CACHE/apt.log" >&2
    fail "the installation of ${missing[*]}" "read $CACHE/apt.log; install them by hand and try again"
  }
}

# conda_install NAME PACKAGE…: from conda-forge, once; prints the folder of their programs. Fails if micromamba is missing or fails.
conda_install() {
  local name=$1 folder
  shift
  folder=$CACHE/tools/$name-$(sha256sum <<<"$*" | cut -c1-16)
  if [ ! -e "$folder/complete" ]; then
    command -v micromamba >/dev/null || return
    say "installing from conda-forge: $*"
    rm -rf "$folder" && mkdir -p "$CACHE/tools"
    micromamba create --yes --quiet --root-prefix "$CACHE/conda" --prefix "$folder" --override-channels --channel conda-forge "$@" \
      >"$folder.log" 2>&1 9>&- || {
      say "conda-forge did not deliver $name: see $folder.log"
      return 1
    }
    touch "$folder/complete"
  fi
  echo "$folder/bin"
}

# rust_tool NAME VERSION [ARGUMENT…]: prints the path of a program from conda-forge, or else from `cargo install` with these arguments.
rust_tool() {
  local name=$1 version=$2 folder=$CACHE/tools/$1-$2 programs
  shift 2
  programs=$folder/bin
  if [ ! -x "$programs/$name" ] && ! programs=$(conda_install "$name" "$name=$version"); then
    say "compiling $name $version"
    programs=$folder/bin
    mkdir -p "$folder"
    # Without optimisation, which takes a fraction of the time.
    RUSTFLAGS='' CARGO_PROFILE_DEV_DEBUG=0 CARGO_TARGET_DIR=$folder/target \
      cargo install "$name@$version" --debug --locked --root "$folder" "$@" >"$folder.log" 2>&1 || {
      tail -n 15 "$folder.log" >&2
      fail "the installation of $name $version" "read $folder.log, and see whether the registry of crates can be reached"
    }
    rm -rf "$folder/target"
  fi
  echo "$programs/$name"
}

# build_book: docs/ becomes a book, outside of the checkout.
build_book() {
  local mdbook
  mdbook=$(rust_tool mdbook 0.5.2 --no-default-features) || return
  "$mdbook" build --dest-dir "$CACHE/book" "$ROOT/docs"
}
