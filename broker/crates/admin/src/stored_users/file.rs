//! `POST /api/v1/stored-user-file`: the console's import, with the reader of `ctl user import`. A request creates as many users as fit
//! into its time, and the console repeats it for the rest, so a node keeps nothing in between.

use axum::Json;
use axum::body::Bytes;
use mqtt_admin_api::stored_users::{ChangeOutcome, Changed, FileProgress, UserBatch, UserFile, UserSettings};
use mqtt_import::user_file::{self, Contents, Options, password_rows};
use mqtt_model::text::decode_file;
use mqtt_shard::users::CHANGES_MAX;
use tokio::task::spawn_blocking;

use super::editor::Editor;
use super::failure::Failure;
use super::{Answer, make_users, request, roles};
use crate::limits::USER_BATCH_PASSWORDS_MAX;

pub(super) async fn import(editor: Editor, body: Bytes) -> Answer<FileProgress> {
    let UserFile { text, roles, certificate, ignored_columns, restore_deleted, skip } = request::read(&body)?;
    let options = Options { roles, certificate, generates: true, ignored_columns, ..Options::default() };
    // A program may have put the file into the request as it is, with its byte order mark.
    let read = spawn_blocking(move || user_file::read(&decode_file(text.as_bytes())?, &options))
        .await
        .map_err(Failure::unavailable)?;
    let mut contents = read.map_err(|error| Failure::Invalid(format!("{error:#}")))?;
    let results =
        roles::make_all(&editor, contents.roles.iter().map(|(_, role)| role.clone()).collect(), false).await?;
    contents.take_results_of_roles(results.results);
    let Contents { users, mut errors, mut notes, counts_users, .. } = contents;
    if skip > 0 {
        (errors, notes) = Default::default();
    }

    let step = first_step(users.get(skip..).unwrap_or_default());
    let batch =
        UserBatch { users: step.iter().map(|(_, user)| user.clone()).collect(), replace: false, restore_deleted };
    let made = make_users(&editor, batch).await?;
    let (mut created, mut kept, mut skipped, mut passwords) = (0, 0, 0, Vec::new());
    for ((place, _), Changed { name, outcome, password, error, .. }) in step.iter().zip(made.results) {
        created += u64::from(outcome == ChangeOutcome::Created);
        kept += u64::from(matches!(outcome, ChangeOutcome::Unchanged | ChangeOutcome::Exists));
        skipped += u64::from(outcome == ChangeOutcome::Skipped);
        passwords.extend(password.map(|password| [name, password]));
        errors.extend(error.map(|error| (*place, error)));
    }
    errors.sort();
    let unit = if counts_users { "User" } else { "Line" };
    Ok(Json(FileProgress {
        created,
        kept,
        skipped,
        passwords: password_rows(&passwords),
        errors: errors.into_iter().map(|(place, error)| format!("{unit} {place}: {error}")).collect(),
        notes,
        next: Some(skip + step.len()).filter(|next| *next < users.len()),
    }))
}

fn first_step(users: &[(usize, UserSettings)]) -> &[(usize, UserSettings)] {
    let users = &users[..users.len().min(CHANGES_MAX)];
    let mut with_password = (0..users.len()).filter(|index| users[*index].1.password.is_some());
    &users[..with_password.nth(USER_BATCH_PASSWORDS_MAX).unwrap_or(users.len())]
}
