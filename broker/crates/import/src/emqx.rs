//! Turns the users of EMQX's built-in database into `MqttUser`s and Secrets, or into a password file, with the same passwords. No note
//! quotes a password or a hash.

pub(crate) mod export;
pub mod hash;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use mqtt_auth::check_user_name;

use super::notes::{Notes, Report};
use super::resources;
use super::rules::Rights;
use super::user_table::{Record, Table};
use super::users::{self, USERS_MAX};
use crate::Imported;
use crate::flags::EmqxUsers;

const SUPERUSER_NEEDS_RULES: &str =
    "is a superuser: give it `topic readwrite #` and `topic read $SYS/#` in auth.acl_file";

/// A user that comes along.
struct User {
    hash: String,
    is_superuser: bool,
}

pub(crate) fn import(wanted: &EmqxUsers) -> Result<Imported> {
    let file = wanted.file.display();
    let Table { records, has_lines, .. } =
        export::parse(&users::read(&wanted.file)?).with_context(|| file.to_string())?;
    ensure!(
        wanted.as_password_file || records.len() <= USERS_MAX,
        "{file} has more than the {USERS_MAX} MqttUsers that a broker takes; give --as-password-file"
    );
    let (mut notes, mut report) = (Notes::default(), Report::default());
    let users = users_of(&records, wanted, &mut notes)?;
    let place = |number| if has_lines { format!("{file}:{number}") } else { format!("{file}, user {number}") };
    report.add_places(notes, place);
    let text = match wanted.as_password_file {
        true => {
            report.add("EMQX's rules are not imported: without auth.acl_file, every user may use every topic");
            users.iter().map(|(name, user)| format!("{name}:{}\n", user.hash)).collect()
        }
        false => resources_of(&users, wanted, &mut report)?,
    };
    report.tell();
    ensure!(!users.is_empty(), "{file} has no user that can be imported");
    report.sum_up(&format!("users: {}", users.len()));
    Ok(report.into_imported(&text, wanted.target.allow_partial))
}

fn users_of<'r>(records: &'r [Record], wanted: &EmqxUsers, notes: &mut Notes) -> Result<BTreeMap<&'r str, User>> {
    let mut users = BTreeMap::new();
    for record in records {
        let (number, name) = (record.number, record.user.as_str());
        let hash = match record.fault {
            Some(fault) => Err(fault.to_owned()),
            None if check_user_name(name).is_err() => {
                Err("the user name is empty, or has a colon, a line break, outer spaces or # in front; rename the user"
                    .to_owned())
            }
            None if users.contains_key(name) => Err(format!("{name:?} is in the file twice; remove one of them")),
            None => hash::convert(name, &record.password, &wanted.hashing)?.map_err(|why| format!("{name:?}: {why}")),
        };
        let refusal = |hash: &str| users::why_refused(name, hash).filter(|_| !wanted.as_password_file);
        let hash = match hash.and_then(|hash| refusal(&hash).map_or(Ok(hash), Err)) {
            Ok(hash) => hash,
            Err(why) => {
                notes.leave_out(number, format!("left out: {why}"));
                continue;
            }
        };
        let remark = match (record.is_superuser, wanted.as_password_file) {
            (Some(true), false) => Some("is a superuser, and may use # and read $SYS/#"),
            (Some(true), true) => Some(SUPERUSER_NEEDS_RULES),
            (None, _) => Some("is not a superuser, since is_superuser is neither true nor false"),
            (Some(false), _) => None,
        };
        if let Some(remark) = remark {
            notes.add(number, format!("{name:?} {remark}"));
        }
        if let Some(clash) = users::name_clash(name, &wanted.target.broker).filter(|_| !wanted.as_password_file) {
            notes.add(number, clash);
        }
        users.insert(name, User { hash, is_superuser: record.is_superuser == Some(true) });
    }
    Ok(users)
}

fn resources_of(users: &BTreeMap<&str, User>, wanted: &EmqxUsers, report: &mut Report) -> Result<String> {
    let names: Vec<&str> = users.keys().copied().collect();
    let rights = match &wanted.acl_file {
        Some(file) => users::rights(file, &names, report)?,
        None => {
            report.add(
                "EMQX's rules are not imported, so only superusers may use a topic: give --acl-file, in which `pattern readwrite #` allows all",
            );
            names.iter().map(|_| Rights::default()).collect()
        }
    };
    let everything = Rights::everything();
    let of_user = |((name, user), rights): ((&&str, &User), &Rights)| {
        resources::of_user(name, &user.hash, if user.is_superuser { &everything } else { rights }, &wanted.target)
    };
    Ok(users.iter().zip(&rights).map(of_user).collect())
}
