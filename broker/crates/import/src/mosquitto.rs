//! Turns Mosquitto's password file and access control list into `MqttUser`s and Secrets with the same hashes. No note quotes the
//! password file, which may have passwords in clear text.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::{Passwords, entries};

use super::notes::{Notes, Report};
use super::resources;
use super::rules::Rights;
use super::users::{self, USERS_MAX};
use crate::Imported;
use crate::flags::MosquittoFiles;

/// A line of the password file that becomes an `MqttUser`.
struct User<'t> {
    line: usize,
    hash: &'t str,
}

pub(crate) fn import(files: &MosquittoFiles) -> Result<Imported> {
    let passwords = users::read(&files.password_file)?;
    let (mut notes, mut report) = (Notes::default(), Report::default());
    let users = users_of(&passwords, &files.target.broker, &mut notes)
        .with_context(|| files.password_file.display().to_string())?;
    report.add_file(&files.password_file, notes);
    let names: Vec<&str> = users.keys().copied().collect();
    let rights = match &files.acl_file {
        Some(file) => users::rights(file, &names, &mut report)?,
        None => {
            report.add("there is no --acl-file, so every user may use every topic, as in Mosquitto");
            names.iter().map(|_| Rights::everything()).collect()
        }
    };
    report.tell();
    ensure!(
        !users.is_empty(),
        "{} has no user that can be imported; give a file of mosquitto_passwd",
        files.password_file.display()
    );
    let mut yaml = String::new();
    for ((name, user), rights) in users.iter().zip(&rights) {
        yaml.push_str(&resources::of_user(name, user.hash, rights, &files.target));
    }
    report.sum_up(&format!("users: {}", users.len()));
    Ok(report.into_imported(&yaml, files.target.allow_partial))
}

/// The users of a password file, by name.
fn users_of<'t>(text: &'t str, broker: &str, notes: &mut Notes) -> Result<BTreeMap<&'t str, User<'t>>> {
    let mut users: BTreeMap<&str, User<'_>> = BTreeMap::new();
    for (count, (line, entry)) in entries(text).enumerate() {
        ensure!(
            count < USERS_MAX,
            "has more than the {USERS_MAX} MqttUsers that a broker takes; put the file into a Secret, and name that in auth.passwords"
        );
        // Mosquitto ignores further fields.
        let mut fields = entry.split(':').map(str::trim);
        let (name, hash) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
        let why = match (Passwords::parse(entry), users::why_refused(name, hash), users.get(name)) {
            (Err(error), ..) => format!("{}; set the password again with mosquitto_passwd", error.what),
            _ if !hash.starts_with('$') => "the user has no password hash; set one with mosquitto_passwd".to_owned(),
            (_, Some(why), _) => why,
            (.., Some(first)) => format!("line {} has the same user; remove one of them", first.line),
            (Ok(_), None, None) => {
                if let Some(clash) = users::name_clash(name, broker) {
                    notes.add(line, clash);
                }
                users.insert(name, User { line, hash });
                continue;
            }
        };
        notes.leave_out(line, format!("left out: {why}"));
    }
    Ok(users)
}
