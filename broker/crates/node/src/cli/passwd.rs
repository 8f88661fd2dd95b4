//! `mqtt-broker passwd`: writes the entries of some users in a password file, and leaves the others unchanged.

mod parts;
mod user_list;

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::io::{self, BufRead as _, IsTerminal as _, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use anyhow::{Context as _, Result, bail, ensure};
use mqtt_auth::{WrittenPassword, generate_password, hash_password, without_previous, without_users};
use mqtt_model::text::decode_line;
use mqtt_runtime::bounded_file;
use mqtt_runtime::note;
use mqtt_runtime::terminal;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use crate::cli::PasswdArguments;
use crate::limits::{USERS_BYTES_MAX, VALUE_FILE_BYTES_MAX};
use crate::reload::NO_USERS;

/// Adds, changes or removes the user. The password comes from standard input; a terminal does not show it.
///
/// # Errors
/// If the file cannot be read or written, the user to remove does not exist, a name is invalid, or generated passwords cannot be
/// printed. The password file is then unchanged.
pub fn passwd(asked: &PasswdArguments) -> Result<()> {
    let name = asked.file.display();
    let sets_passwords = !(asked.delete || asked.end_previous || asked.split.is_some());
    let before = match bounded_file::read_to_string(&asked.file, USERS_BYTES_MAX) {
        Err(error) if error.kind() == io::ErrorKind::NotFound && sets_passwords => String::new(),
        read => read.with_context(|| name.to_string())?,
    };
    if let Some(count) = asked.split {
        return parts::write(&asked.file, &before, count.into());
    }
    let user = asked.user.as_deref().unwrap_or_default();
    let users = asked.users_from.as_deref().map_or_else(|| Ok(vec![user.to_owned()]), user_list::read)?;
    if sets_passwords {
        return set_passwords(asked, &before, &users);
    }
    let is_for_all = asked.end_previous && asked.users_from.is_none() && user.is_empty();
    let users: BTreeSet<&str> = users.iter().map(String::as_str).collect();
    let (without, found) = without_users(&before, &users);
    if found < users.len() && !is_for_all {
        let known = WrittenPassword::all_in(&before);
        let unknown = users.iter().find(|user| !known.contains_key(*user)).copied().unwrap_or_default();
        bail!("{name} has no user {unknown:?}: check the name");
    }
    if asked.delete {
        let text =
            if WrittenPassword::all_in(&without).is_empty() { format!("{NO_USERS}\n{without}") } else { without };
        return replace_file(&asked.file, &text, || Ok(()));
    }
    let (text, ended) = without_previous(&before, |user| is_for_all || users.contains(user));
    replace_file(&asked.file, &text, || Ok(()))?;
    note!("removed {ended} of the previous passwords in {name}");
    Ok(())
}

fn set_passwords(asked: &PasswdArguments, before: &str, users: &[String]) -> Result<()> {
    let name = asked.file.display();
    let kept = before.strip_prefix(NO_USERS).map_or(before, str::trim_start);
    let (mut text, replaced) = without_users(kept, &users.iter().map(String::as_str).collect());
    let kept = asked.keep_previous_seconds.map(|seconds| (WrittenPassword::all_in(before), seconds));
    let mut printed = String::new();
    for user in users {
        let kept = kept.as_ref().and_then(|(written, seconds)| Some((written.get(user.as_str())?, *seconds)));
        // A command that is repeated by mistake would lock out the devices that the first one has spared.
        ensure!(
            !kept.is_some_and(|(written, _)| written.has_previous()),
            "user {user:?} still has a previous password, which this would end: end it first with --end-previous"
        );
        let (password, lines) = if asked.generate {
            generate_password(user, asked.scram)?
        } else {
            let password = read_password()?;
            let lines = hash_password(user, password.as_bytes(), asked.scram)?;
            (password, lines)
        };
        text.push_str(&match kept {
            Some((written, seconds)) => written.keep_in(&lines, user, password.as_bytes(), seconds),
            None => lines,
        });
        ensure!(
            text.len() as u64 <= USERS_BYTES_MAX,
            "{name} would grow beyond the limit of {USERS_BYTES_MAX} bytes; give fewer users"
        );
        match asked.users_from {
            _ if !asked.generate => {}
            Some(_) => printed.extend([user, ":", &password, "\n"]),
            None => printed.extend([&password, "\n"]),
        }
    }
    // A password that nobody has seen would lock its user out, so even a closed pipe is an error.
    replace_file(&asked.file, &text, || {
        let written = io::stdout().write_all(printed.as_bytes()).and_then(|()| io::stdout().flush());
        written.with_context(|| format!("cannot print the passwords, so {name} is unchanged"))
    })?;
    if asked.generate && replaced > 0 {
        note!("replaced {replaced} of the passwords in {name}");
    }
    Ok(())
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
    let mut line = Vec::new();
    let bytes = io::stdin().lock().take(VALUE_FILE_BYTES_MAX + 1).read_until(b'\n', &mut line)?;
    ensure!(
        bytes as u64 <= VALUE_FILE_BYTES_MAX,
        "the password goes on beyond the limit of {VALUE_FILE_BYTES_MAX} bytes: write it as one line to standard input"
    );
    let line = decode_line(&line).context("the password is not UTF-8: write it to standard input in UTF-8")?;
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
