//! Names of tables and columns, as users write them and as SQL needs them.

use std::fmt;

use anyhow::{Result, bail, ensure};

/// A table, perhaps with its schema.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TableName {
    schema: Option<Identifier>,
    table: Identifier,
    written: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Identifier {
    /// Without its quotes.
    pub exact: String,
    /// What SQL makes of it: in lower case, unless it had quotes.
    pub folded: String,
}

/// A name in a statement.
pub(super) fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

impl TableName {
    pub(crate) fn parse(written: &str) -> Result<TableName> {
        let mut is_quoted = false;
        let parts = written.split(|letter| {
            is_quoted ^= letter == '"';
            letter == '.' && !is_quoted
        });
        let mut parts: Vec<Identifier> = parts.map(Identifier::of).collect();
        let is_valid = |part: &Identifier| !part.exact.is_empty() && !part.exact.contains(char::is_control);
        ensure!(!is_quoted && parts.iter().all(is_valid), "{written:?}: a name is empty, or lacks its closing quote");
        let (Some(table), schema, None) = (parts.pop(), parts.pop(), parts.pop()) else {
            bail!("{written:?}: write TABLE or SCHEMA.TABLE, and put a name with a dot in double quotes");
        };
        Ok(TableName { schema, table, written: written.to_owned() })
    }

    /// A table with just this name, whatever it contains.
    pub(crate) fn exactly(name: &str) -> TableName {
        TableName { schema: None, table: Identifier::of(&quote(name)), written: name.to_owned() }
    }

    pub(super) fn schema(&self) -> Option<String> {
        self.schema.as_ref().map(|schema| schema.folded.clone())
    }

    pub(super) fn table(&self) -> String {
        self.table.folded.clone()
    }

    /// For a statement: as SQL reads the name, and with its capitals. YAML takes the quotes off `"Readings"`, so either may be meant.
    pub(super) fn spellings(&self) -> [String; 2] {
        let spell = |choose: fn(&Identifier) -> &str| {
            self.schema.iter().chain([&self.table]).map(|part| quote(choose(part))).collect::<Vec<_>>().join(".")
        };
        [spell(|part| &part.folded), spell(|part| &part.exact)]
    }
}

impl Identifier {
    pub(super) fn of(written: &str) -> Identifier {
        let written = written.trim();
        match written.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).map(|name| name.replace("\"\"", "\"")) {
            Some(name) => Identifier { exact: name.clone(), folded: name },
            None => Identifier { exact: written.to_owned(), folded: written.to_ascii_lowercase() },
        }
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stays_a_name_in_a_statement() {
        for (written, folded) in [
            ("Readings", r#""readings""#),
            ("plant.sensor-data", r#""plant"."sensor-data""#),
            (r#""Plant 7"."a.""b""#, r#""Plant 7"."a.""b""#),
            ("x; DROP TABLE y", r#""x; drop table y""#),
        ] {
            assert_eq!(TableName::parse(written).unwrap().spellings()[0], folded);
        }
        assert_eq!(TableName::exactly("team.Jobs").spellings()[0], r#""team.Jobs""#);
        assert!(["", "a.", "a.b.c", "\"a", "a\0"].iter().all(|written| TableName::parse(written).is_err()));
    }
}
