//! The question before a command that destroys something.

use std::io::{IsTerminal as _, stdin};

use anyhow::{Result, bail, ensure};
use mqtt_runtime::terminal::prompt;

/// Returns once the user has agreed to `action`, such as `delete 3 retained messages`, by `--yes` or at the terminal.
pub(super) fn confirm(action: &str, yes: bool) -> Result<()> {
    if yes {
        return Ok(());
    }
    ensure!(stdin().is_terminal(), "this would {action}; nothing is changed: add --yes to go on");
    prompt(&format!("This will {action}. Go on? [y/N] "));
    let mut reply = String::new();
    stdin().read_line(&mut reply)?;
    match reply.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => bail!("nothing is changed"),
    }
}
