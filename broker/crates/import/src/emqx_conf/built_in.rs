//! The users of EMQX's built-in database, from its bootstrap file or from an export.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::check_user_name;

use super::Emqx;
use super::tree::Node;
use crate::emqx::export;
use crate::emqx::hash::{self, Hashing};
use crate::manifest::NEW_FILE;
use crate::translation::FILE_BYTES_MAX;
use crate::users;

const DEFAULT_FILE: &str = "${EMQX_ETC_DIR}/auth-built-in-db-bootstrap.csv";
const ELSEWHERE: &str = "its users are in EMQX's database; export them, and give --built-in-users";

pub(super) struct Users {
    /// The lines of the password file.
    pub passwords: String,
    pub superusers: Vec<String>,
    /// No user is left out, whose name a later authenticator could give to somebody else.
    pub is_whole: bool,
}

pub(super) fn read(one: &mut Node, hashing: &Hashing, emqx: &mut Emqx<'_>) -> Result<Users> {
    let known_by = emqx.placeholders.name(one.choice("user_id_type", "username clientid")?)?;
    ensure!(known_by == "username", "it knows clients by their ids, and a password file has user names");
    // The columns say whether the passwords are hashed.
    one.discard("bootstrap_type");
    let (bootstrap, given) = (one.text_or("bootstrap_file", DEFAULT_FILE), &emqx.wanted.built_in_users);
    let file = match given {
        Some(file) => file.clone(),
        None if bootstrap.is(DEFAULT_FILE) || bootstrap.is_empty() => {
            emqx.find(DEFAULT_FILE).filter(|_| !bootstrap.is_empty()).context(ELSEWHERE)?
        }
        None => emqx.locate(&bootstrap, bootstrap.text()?)?,
    };
    let records = export::parse(&users::read(&file)?).with_context(|| file.display().to_string())?.records;
    if given.is_none() {
        ensure!(!records.is_empty(), ELSEWHERE);
        emqx.translation
            .note(one, "gets the users of its bootstrap file; if any have changed since, give --built-in-users");
    }
    let (mut users, mut names) =
        (Users { passwords: String::new(), superusers: Vec::new(), is_whole: true }, BTreeSet::new());
    for record in &records {
        let name = &record.user;
        let hash = match record.fault {
            Some(fault) => Err(fault.to_owned()),
            None if check_user_name(name).is_err() => {
                Err("a password file cannot have this user name; rename the user".to_owned())
            }
            None if !names.insert(name) => Err("the user is in the file twice; remove one of them".to_owned()),
            None => hash::convert(name, &record.password, hashing)?,
        };
        match hash {
            Ok(hash) => {
                users.passwords += &format!("{name}:{hash}\n");
                users.superusers.extend((record.is_superuser == Some(true)).then(|| name.clone()));
            }
            Err(why) => {
                let why = why.replace("--algorithm", "password_hash_algorithm");
                emqx.translation.notes_of(&file).leave_out(record.number, format!("left out: {why}"));
                users.is_whole = false;
            }
        }
    }
    ensure!(
        emqx.translation.writes_folder() || (NEW_FILE.len() + users.passwords.len()) as u64 <= FILE_BYTES_MAX,
        "its users exceed the 1 MiB of a Secret; see auth.devices"
    );
    Ok(users)
}
