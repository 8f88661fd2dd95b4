//! `mqtt-broker passwd`: writes the entries of some users in a password file, and leaves the others unchanged.

mod user_list;

use std::fs::{self, OpenOptions};
use std::io::{self, BufRead as _, IsTerminal as _, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::{generate_password, hash_password, without_user, without_users};
use mqtt_runtime::bounded_file;
use mqtt_runtime::note;
use mqtt_runtime::terminal;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use crate::cli::{GenerateFor, PasswdArguments};
use crate::limits::{USERS_BYTES_MAX, VALUE_FILE_BYTES_MAX};

/// Adds, changes or removes the user. The password comes from standard input; a terminal does not show it.
///
/// # Errors
/// If the file cannot be read or written, or the user to remove does not exist.
pub fn passwd(asked: &PasswdArguments) -> Result<()> {
    let name = asked.file.display();
    let (mut text, had_user) = without_user(&read_file(asked)?, &asked.user);
    if asked.delete {
        ensure!(had_user, "{name} has no user {:?}: check the name", asked.user);
    } else {
        text.push_str(&hash_password(&asked.user, read_password()?.as_bytes(), asked.scram)?);
    }
    replace_file(&asked.file, &text, || Ok(()))
}

/// Gives users random passwords, and prints them.
///
/// # Errors
/// If a file cannot be read or written, a name is invalid, or the passwords cannot be printed. The password file is then unchanged.
#[doc(hidden)]
pub fn generate_passwords(asked: &PasswdArguments, whom: &GenerateFor) -> Result<()> {
    let name = asked.file.display();
    let users = match whom {
        GenerateFor::User => vec![asked.user.clone()],
        GenerateFor::List(list) => user_list::read(list)?,
    };
    let (mut text, replaced) = without_users(&read_file(asked)?, &users.iter().map(String::as_str).collect());
    let mut printed = String::new();
    for user in &users {
        let (password, lines) = generate_password(user, asked.scram)?;
        text.push_str(&lines);
        ensure!(
            text.len() as u64 <= USERS_BYTES_MAX,
            "{name} would grow beyond the limit of {USERS_BYTES_MAX} bytes; give fewer users"
        );
        printed.push_str(&match whom {
            GenerateFor::User => format!("{password}\n"),
            GenerateFor::List(_) => format!("{user}:{password}\n"),
        });
    }
    // A password that nobody has seen would lock its user out, so even a closed pipe is an error.
    replace_file(&asked.file, &text, || {
        let written = io::stdout().write_all(printed.as_bytes()).and_then(|()| io::stdout().flush());
        written.with_context(|| format!("cannot print the passwords, so {name} is unchanged"))
    })?;
    if replaced > 0 {
        note!("replaced {replaced} of the passwords in {name}");
    }
    Ok(())
}

fn read_file(asked: &PasswdArguments) -> Result<String> {
    match bounded_file::read_to_string(&asked.file, USERS_BYTES_MAX) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && !asked.delete => Ok(String::new()),
        read => read.with_context(|| asked.file.display().to_string()),
    }
}

/// Replaces the file in one step, since a broker may read it at any moment; but not if `before_rename` fails.
fn replace_file(path: &Path, text: &str, before_rename: impl FnOnce() -> Result<()>) -> Result<()> {
    let name = path.display();
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(".unfinished");
    let mode = fs::metadata(path).map_or(0o600, |data| data.mode() & 0o777);
    // What is there may be a link to another file.
    let _ = fs::remove_file(&unfinished);
    let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished);
    let mut file = opened.with_context(|| unfinished.display().to_string())?;
    if mode & 0o004 != 0 {
        note!("warning: everybody may read {name}; change that with `chmod o-r`");
    }
    file.set_permissions(fs::Permissions::from_mode(mode))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    before_rename().inspect_err(|_| drop(fs::remove_file(&unfinished)))?;
    fs::rename(&unfinished, path).with_context(|| name.to_string())
}

fn read_password() -> Result<String> {
    let stdin = io::stdin();
    let password = if stdin.is_terminal() {
        let hidden =
            HiddenInput::begin(&stdin).context("cannot turn off the terminal's echo: pass the password by a pipe")?;
        let password = ask("Password: ")?;
        let repeated = ask("Repeat the password: ")?;
        drop(hidden);
        ensure!(password == repeated, "the two passwords differ: nothing was changed");
        password
    } else {
        read_line()?
    };
    ensure!(!password.is_empty(), "the password is empty: write it to standard input");
    Ok(password)
}

fn ask(prompt: &str) -> Result<String> {
    terminal::prompt(prompt);
    let line = read_line();
    // The terminal has not shown the line break either.
    note!("");
    line
}

fn read_line() -> Result<String> {
    let mut line = String::new();
    let bytes = io::stdin().lock().take(VALUE_FILE_BYTES_MAX + 1).read_line(&mut line)?;
    ensure!(
        bytes as u64 <= VALUE_FILE_BYTES_MAX,
        "the password goes on beyond the limit of {VALUE_FILE_BYTES_MAX} bytes: write it as one line to standard input"
    );
    Ok(line.trim_end_matches(['\n', '\r']).to_owned())
}

/// Turns the terminal's echo off for as long as this value exists.
struct HiddenInput<'a> {
    terminal: &'a io::Stdin,
    before: Termios,
}

impl HiddenInput<'_> {
    fn begin(terminal: &io::Stdin) -> io::Result<HiddenInput<'_>> {
        let before = tcgetattr(terminal)?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        // Flush discards what was typed, and shown, before the prompt.
        tcsetattr(terminal, OptionalActions::Flush, &hidden)?;
        Ok(HiddenInput { terminal, before })
    }
}

impl Drop for HiddenInput<'_> {
    fn drop(&mut self) {
        // There is nothing to do if this fails.
        let _ = tcsetattr(self.terminal, OptionalActions::Now, &self.before);
    }
}
