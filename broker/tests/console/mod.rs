//! The console in a real browser: an operator does each job of a night shift on a plant of three nodes, then with one node
//! killed, then with two. `night_shift.js` has the jobs.
//!
//! | variable | meaning |
//! | --- | --- |
//! | `CONSOLE_SCREENSHOTS` | a folder for pictures of every view: light, dark and on a phone |
//! | `CONSOLE_FILES` | a folder with the console's files, which the browser gets instead of those in the program |

use std::path::Path;
use std::process::Command;

use mqtt_test_support::broker::program;

#[test]
#[ignore = "e2e/soak browser"]
fn an_operator_does_each_job_in_a_browser_also_with_nodes_down() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/console/run");
    let output = Command::new(script).env("BROKER", program()).output().unwrap();
    println!("{}", String::from_utf8_lossy(&output.stdout));
    assert!(output.status.success(), "{}\n{}", output.status, String::from_utf8_lossy(&output.stderr));
}
