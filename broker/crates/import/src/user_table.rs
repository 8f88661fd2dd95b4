//! The one reader of tables of users: CSV as spreadsheets save it, and JSON with the same columns as keys. EMQX's exports are such tables.
//! No error and no note quotes a cell, which may be a password.

pub(crate) mod cells;
pub(crate) mod csv;
mod header;
#[cfg(test)]
mod tests;
mod unknown;

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use self::header::{Column, Header, plain};
use self::unknown::Tally;
use crate::limits::{IGNORED_COLUMNS_NAMED_MAX, ROWS_MAX};

/// The users of a file.
#[derive(Default)]
pub(crate) struct Table {
    pub records: Vec<Record>,
    /// The numbers of the records are lines; otherwise they count the users.
    pub has_lines: bool,
    /// Its hashes do not say how they were made.
    pub is_of_emqx: bool,
    /// The line of a header that has no column for passwords.
    pub header_without_passwords: Option<usize>,
    /// The unknown columns, by their headings.
    unknown: BTreeMap<String, Tally>,
}

/// A user as its row has it.
#[derive(Debug, Default)]
pub(crate) struct Record {
    pub number: usize,
    pub user: String,
    pub password: Password,
    /// `None` if the text is neither true nor false.
    pub is_superuser: Option<bool>,
    pub roles: Vec<String>,
    pub client_id: Option<String>,
    pub disabled: Option<bool>,
    pub certificate: Option<bool>,
    pub description: Option<String>,
    /// Why the user cannot be imported.
    pub fault: Option<&'static str>,
}

#[derive(Debug, Default)]
pub(crate) enum Password {
    #[default]
    Missing,
    Clear(String),
    Hashed {
        hash: String,
        salt: String,
    },
    /// Of EMQX 4: four bytes of salt or none, and the hash in hexadecimal digits.
    Joined(Vec<u8>),
}

/// What the user is told about the columns with these headings.
pub(crate) fn notes_on_ignored(headings: &[&str]) -> Vec<String> {
    let (named, others) = headings.split_at(headings.len().min(IGNORED_COLUMNS_NAMED_MAX));
    let rest = (!others.is_empty()).then(|| format!("further columns that are ignored: {}", others.len()));
    named.iter().map(|heading| format!("the column {heading:?} is ignored")).chain(rest).collect()
}

impl Table {
    /// `None` if the text is not JSON and has no header.
    pub(crate) fn read(text: &str) -> Result<Option<Table>> {
        if is_json(text) {
            return Table::of_json(text).map(Some);
        }
        header::find(text)?.map(|(line, delimiter)| Table::of_csv(text, line, delimiter)).transpose()
    }

    /// The unknown columns. Fails at one that may say who is disabled, since ignoring it would let in those whom the file keeps out.
    pub(crate) fn unknown_columns(&self, ignored: &[String], remedy: &str) -> Result<Vec<&str>> {
        let is_named = |heading: &str| ignored.iter().any(|one| plain(one) == plain(heading));
        let unknown = Vec::from_iter(self.unknown.iter().filter(|(heading, _)| !is_named(heading)));
        for (heading, tally) in &unknown {
            ensure!(
                !tally.may_disable(heading),
                "the column {heading:?} may say who is disabled, by its heading or by values such as yes and no; turn it into a \
                 column `disabled`, or {remedy}"
            );
        }
        Ok(unknown.into_iter().map(|(heading, _)| heading.as_str()).collect())
    }

    fn of_csv(text: &str, header_line: usize, delimiter: char) -> Result<Table> {
        let mut rows = csv::rows(text, delimiter.try_into()?)?.peekable();
        // A quoted heading may have a line break, so the row may begin above that line.
        let above = std::iter::from_fn(|| rows.next_if(|row| row.as_ref().is_ok_and(|row| row.line <= header_line)));
        let first = above.last().or_else(|| rows.next()).context("there is no header with the column `name`")??;
        let width = first.fields.iter().rposition(|field| !field.is_empty()).unwrap_or_default() + 1;
        let header = Header::new(first.fields[..width].to_vec());
        if let Some(heading) = header.repeated() {
            bail!("line {}: there are two columns {heading:?}; remove one", first.line);
        }
        let has_passwords = header.position(Column::Password).or(header.position(Column::PasswordHash)).is_some();
        let mut table = Table {
            has_lines: true,
            is_of_emqx: header.is_of_emqx(),
            header_without_passwords: (!has_passwords).then_some(first.line),
            ..Table::default()
        };
        for row in rows.filter(|row| !row.as_ref().is_ok_and(|row| row.fields == first.fields)) {
            let row = row?;
            ensure!(table.records.len() < ROWS_MAX, "it has more than {ROWS_MAX} rows; split it");
            // With a field too many, a column may hold a part of another, such as a password. Empty ones at the end are often dropped.
            if row.fields.iter().skip(width).any(|field| !field.is_empty()) {
                let fault = "the row has more fields than the header; put quotes around a field that has the delimiter";
                table.records.push(Record { number: row.line, fault: Some(fault), ..Record::default() });
            } else {
                table.add(row.line, &header, &row.fields);
            }
        }
        Ok(table)
    }

    fn of_json(text: &str) -> Result<Table> {
        let mut table = Table::default();
        for document in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
            let document = document.context("the JSON is not valid")?;
            let of_version_4 = document["auth_mnesia"].as_array();
            let users = of_version_4.or(document.as_array()).or(document["data"].as_array());
            for user in users.map_or(std::slice::from_ref(&document), Vec::as_slice) {
                let number = table.records.len() + 1;
                if of_version_4.is_some() {
                    table.records.push(Record::of_version_4(number, user));
                    continue;
                }
                let entries = user.as_object().into_iter().flatten();
                let (keys, fields): (_, Vec<_>) = entries.map(|(key, value)| (key.clone(), cell(value))).unzip();
                let header = Header::new(keys);
                if let Some(key) = header.repeated() {
                    bail!("user {number}: there are two keys {key:?}; remove one");
                }
                table.is_of_emqx |= header.is_of_emqx();
                table.add(number, &header, &fields);
            }
        }
        Ok(table)
    }

    fn add(&mut self, number: usize, header: &Header, fields: &[String]) {
        for (index, (heading, field)) in header.headings.iter().zip(fields).enumerate() {
            if header.is_known(index) || (heading.is_empty() && field.is_empty()) {
                continue;
            }
            // A column without a heading goes by its number.
            let name = if heading.is_empty() { (index + 1).to_string() } else { heading.clone() };
            self.unknown.entry(name).or_default().add(field);
        }
        let field = |column| header.position(column).and_then(|index| fields.get(index)).map_or("", String::as_str);
        let mut record = Record::new(number, field);
        let lacks_salt = header.position(Column::Salt).is_some_and(|index| index >= fields.len());
        if lacks_salt && !field(Column::PasswordHash).starts_with("$2") {
            record.fault = Some("the row ends before its salt");
        }
        self.records.push(record);
    }
}

impl Record {
    fn new<'f>(number: usize, field: impl Fn(Column) -> &'f str) -> Record {
        let given = |column| Some(field(column).to_owned()).filter(|text| !text.is_empty());
        let password = match (given(Column::PasswordHash), given(Column::Password)) {
            (Some(hash), _) => Password::Hashed { hash, salt: field(Column::Salt).to_owned() },
            (None, Some(clear)) => Password::Clear(clear),
            (None, None) => Password::Missing,
        };
        let roles = field(Column::Roles).split([',', ';', '|', '\n']).map(str::trim).filter(|role| !role.is_empty());
        Record {
            number,
            user: cells::name_in(field(Column::Name)).to_owned(),
            password,
            is_superuser: given(Column::IsSuperuser).map_or(Some(false), |text| cells::flag(&text)),
            roles: roles.map(str::to_owned).collect(),
            client_id: given(Column::ClientId),
            disabled: cells::flag(field(Column::Disabled)),
            certificate: cells::flag(field(Column::Certificate)),
            description: given(Column::Description),
            fault: fault(field),
        }
    }

    /// An entry of EMQX 4's `data export`.
    fn of_version_4(number: usize, entry: &Value) -> Record {
        let password = STANDARD.decode(cell(&entry["password"])).map_or(Password::Missing, Password::Joined);
        let fault = (entry["type"] != "username")
            .then_some("the login is a client id, and the broker knows users by their names");
        Record { number, user: cell(&entry["login"]), password, is_superuser: Some(false), fault, ..Record::default() }
    }
}

pub(crate) fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['[', '{'])
}

fn fault<'f>(field: impl Fn(Column) -> &'f str) -> Option<&'static str> {
    let texts = [Column::Name, Column::Password, Column::PasswordHash, Column::Salt, Column::ClientId].map(&field);
    let is_no_flag = |column| !field(column).is_empty() && cells::flag(field(column)).is_none();
    let faults = [
        (field(Column::Name).is_empty(), "the name is empty"),
        (
            texts.into_iter().any(cells::is_error),
            "a cell has the error of a spreadsheet's formula, such as #N/A; correct the formula",
        ),
        (
            texts.into_iter().any(cells::is_rounded),
            "a spreadsheet has rounded a long number like 1.2E+14; format the column as text, and fill it again",
        ),
        (is_no_flag(Column::Disabled), "disabled: write true or false"),
        (is_no_flag(Column::Certificate), "certificate: write true or false"),
        (
            !field(Column::Namespace).is_empty(),
            "the user belongs to a namespace, and a broker has none; import the users of each into a broker of its own",
        ),
    ];
    faults.into_iter().find_map(|(applies, fault)| applies.then_some(fault))
}

/// A value of JSON as a cell has it. A list, as of roles, has an item in each line.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => Vec::from_iter(items.iter().map(cell)).join("\n"),
        other => other.to_string(),
    }
}
