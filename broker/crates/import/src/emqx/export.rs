//! The users of EMQX's built-in database, for a password file or `MqttUser`s: the CSV and JSON of EMQX 5 and later, with `user_id`,
//! `password_hash` and `salt` or `password`, and `is_superuser`; and the JSON of EMQX 4's `data export`.

use anyhow::{Context as _, Result, bail};

use crate::user_table::Table;

/// The users of a file.
pub(crate) fn parse(text: &str) -> Result<Table> {
    let remedy = "there is no header with user_id; begin the file with `user_id,password_hash,salt,is_superuser`";
    let mut table = Table::read(text)?.context(remedy)?;
    if let Some(line) = table.header_without_passwords {
        bail!("line {line}: there is no column password_hash or password, so the passwords cannot come along");
    }
    table.unknown_columns(&[], "remove it")?;
    for record in table.records.iter_mut().filter(|record| record.disabled == Some(true) || record.client_id.is_some())
    {
        record.fault.get_or_insert("only a stored user can be disabled or tied to a client id; use `ctl user import`");
    }
    Ok(table)
}
