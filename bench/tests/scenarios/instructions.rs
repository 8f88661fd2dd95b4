//! A message costs as many instructions as recorded. A release build of the broker is needed, whose path is in `BROKER`.

use std::path::PathBuf;

use mqtt_bench::instructions;

#[test]
#[ignore = "e2e/soak instructions"]
fn a_message_costs_no_more_instructions_than_recorded() {
    let broker = PathBuf::from(std::env::var_os("BROKER").expect("BROKER names a release build of the broker"));
    let counted = instructions::count(&broker).unwrap();
    let recorded = instructions::from_text(include_str!("../../instructions.txt")).unwrap();
    let wrong = instructions::judge(&counted, &recorded);
    assert!(wrong.is_empty(), "{}\nif this is meant: mqtt-bench instructions --update", wrong.join("\n"));
}
