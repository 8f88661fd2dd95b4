# shellcheck shell=bash
# The tests of a part, and the programs that they run. Sourced after parts.sh, never run.
#
# A test that `cargo test` leaves out names its part: #[ignore = "e2e/test databases"]. There is no other list of them.
# shellcheck disable=SC2154 # `scratch` and `part` are set by parts.sh

export CARGO_TERM_COLOR=never
# The simulations seed tokio's own random choices, which needs this flag. It doubles the size of each task, so nothing is shipped with it.
export RUSTFLAGS='--cfg tokio_unstable'
# Without a package, every command compiles the dependencies with the same features, and so only once.
CARGO_TEST=(cargo test --locked --no-fail-fast)
# Also the programs that `cargo test` does not compile, because they have `test = false`.
ALL_PROGRAMS=(--lib --bin mqtt-bridge --bin mqtt-bench --test '*')

# ignored_tests: a line "NAME COMMAND" for each ignored test. libtest prints a reason only when it is asked to run the test, and
# libtest-mimic puts it in parentheses.
ignored_tests() (
  list=$scratch/ignored
  exec 9>"$list.lock"
  flock 9
  if [ ! -e "$list" ]; then
    "${CARGO_TEST[@]}" "${ALL_PROGRAMS[@]}" --quiet -- --list --ignored | sed -n 's/: test$//p' >"$list.names" || return
    mapfile -t names <"$list.names"
    "${CARGO_TEST[@]}" "${ALL_PROGRAMS[@]}" -- --exact "${names[@]}" 2>/dev/null |
      sed -En 's/ignored \((.*)\)$/ignored, \1/; s/^test (\S+) .*\.\.\. ignored,?/\1/p' >"$list"
  fi
  cat "$list"
)

# run_plain_tests [CARGO_ARGUMENT…] -- [LIBTEST_ARGUMENT…]: the tests that are not ignored, as far as ONLY selects them.
run_plain_tests() {
  local filters
  IFS=, read -ra filters <<<"${ONLY:-}"
  "${CARGO_TEST[@]}" "$@" "${filters[@]}"
}

# run_tests [CARGO_ARGUMENT…] -- [LIBTEST_ARGUMENT…]: the tests that name the running part, as far as ONLY selects them.
#   environment: `of` is a pattern for the commands of other parts, and `named` one for the names of the tests
run_tests() {
  local names only=${ONLY:-}
  ignored_tests >/dev/null
  mapfile -t names < <(ignored_tests | grep -E " (${of:-$TIER $part})\$" | cut -d' ' -f1 | grep -E "${named:-}" | grep -F "${only//,/$'\n'}")
  if ((${#names[@]} == 0)); then
    # Another step of the part may have the test.
    [ -z "${of:-}${named:-}" ] || [ -z "$only" ] || return 0
    fail "no test of '$TIER $part' matches '$only'" "'cargo test' lists each ignored test with its part"
  fi
  [ "$1" != -- ] || set -- "${ALL_PROGRAMS[@]}" "$@"
  # A test says in its output what it has skipped.
  [[ $TIER != e2e/soak || " $* " == *" --show-output "* ]] || set -- "$@" --show-output
  "${CARGO_TEST[@]}" "$@" --ignored --exact "${names[@]}" 2>&1 | without_empty_programs | with_skips
}

# A test that is asked for by name and still ignored is a skipped one.
with_skips() { sed -uE 's/^test (\S+) +\.\.\. ignored,?/SKIPPED: \1,/'; }

# Most test programs have no test of a part.
without_empty_programs() { sed -uE '/^ +Running |^running 0 tests|^test result: ok\. 0 passed|^successes:$|^$/d'; }

# check_tiers: every ignored test names a part, and every file with a test is compiled into a test program.
check_tiers() {
  local strays tier
  ignored_tests >/dev/null
  echo e2e/releases/record >"$scratch/commands"
  for tier in e2e/test e2e/soak; do "$tier" --list | sed "s#^#$tier #" >>"$scratch/commands"; done
  strays=$(ignored_tests | awk 'NR == FNR { known[$0]; next } !(substr($0, length($1) + 2) in known) { print $1 }' "$scratch/commands" -)
  [ -z "$strays" ] || fail "these tests belong to no tier: $strays" 'name the part that runs each, as in #[ignore = "e2e/soak floods"]'

  # Beside each program, the compiler lists its source files.
  "${CARGO_TEST[@]}" "${ALL_PROGRAMS[@]}" --quiet --no-run --message-format json | sed -n 's/.*"test":true},.*"executable":"\([^"]*\/out\/[^"]*\)".*/\1.d/p' |
    xargs -d '\n' sed -n 's/\.rs:$/.rs/p' | xargs -d '\n' realpath --relative-to . | sort -u >"$scratch/compiled"
  strays=$(grep -rlE --include '*.rs' '^\s*#\[(tokio::)?test\b' broker operator bench e2e | sort | comm -23 - "$scratch/compiled")
  [ -z "$strays" ] || fail "no test program has the tests of these files: $strays" "declare each as a module"
}
