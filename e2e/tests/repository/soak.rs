//! The soak accepts no empty evidence.

use std::process::Command;

/// Whether a part with this log passes.
fn passes(part: &str, log: &str, may_skip: &str) -> bool {
    let script =
        r#". lib/evidence.sh; file=$(mktemp); trap 'rm "$file"' EXIT; echo "$2" >"$file"; check_evidence "$1" "$file""#;
    let mut bash = Command::new("bash");
    bash.current_dir(env!("CARGO_MANIFEST_DIR")).env("MAY_SKIP", may_skip).args(["-euc", script, "bash", part, log]);
    bash.output().unwrap().status.success()
}

#[test]
fn a_part_fails_if_it_has_run_no_test_or_has_skipped_one_unasked() {
    let skipped = "SKIPPED: no netem\ntest result: ok. 10 passed; 0 failed";
    for (part, log, may_skip, expected) in [
        ("kills", "test result: ok. 10 passed; 0 failed", "", true),
        ("kills", "test result: ok. 0 passed; 0 failed; 7 ignored", "", false),
        ("kills", "", "kills", false),
        ("faults", skipped, "", false),
        ("faults", skipped, "kills", false),
        ("faults", skipped, "kills,faults", true),
        ("fleet", "all is level", "", true),
        ("fleet", "SKIPPED: whether they level off", "", false),
    ] {
        assert_eq!(passes(part, log, may_skip), expected, "{part}: {log}");
    }
}
