//! The key `columns`, and others of its form: names and expressions in the order in which they are written.

use std::fmt;

use anyhow::{Context as _, Result, ensure};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};

use crate::mapping::Expression;

/// A map would let a repeated name replace the first without a word.
pub(crate) struct Columns(Vec<(String, String)>);

impl Columns {
    pub(super) fn compile(self) -> Result<Vec<(String, Expression)>> {
        ensure!(!self.0.is_empty(), "to.postgres.columns is empty: name a column, or remove the key");
        self.compile_at("to.postgres.columns")
    }

    pub(super) fn into_pairs(self) -> Vec<(String, String)> {
        self.0
    }

    /// Errors name the expressions as keys of `section`.
    pub(super) fn compile_at(self, section: &str) -> Result<Vec<(String, Expression)>> {
        let mut compiled: Vec<(String, Expression)> = Vec::new();
        for (name, source) in self.0 {
            let key = format!("{section}.{name}");
            ensure!(compiled.iter().all(|(earlier, _)| *earlier != name), "{key} is there twice: remove one");
            compiled.push((name, Expression::compile(&source).context(key)?));
        }
        Ok(compiled)
    }
}

impl<'de> Deserialize<'de> for Columns {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Columns, D::Error> {
        deserializer.deserialize_map(Columns(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Columns {
    type Value = Columns;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("lines like `NAME: VALUE`")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Columns, A::Error> {
        while let Some(column) = map.next_entry()? {
            self.0.push(column);
        }
        Ok(self)
    }
}
