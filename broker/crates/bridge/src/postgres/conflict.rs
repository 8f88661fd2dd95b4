//! What becomes of a row that violates a unique constraint.

use tokio_postgres::types::Type;

use super::connection::Connection;
use super::names::{Identifier, quote};
use super::table::Column;
use crate::target::Failure;

/// The columns of each unique index that an `ON CONFLICT` can name, that of the primary key first.
const UNIQUE_KEYS: &str = "
    SELECT indisprimary, array(SELECT attname::text FROM pg_attribute
        WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]) ORDER BY attnum)
    FROM pg_index WHERE indrelid = to_regclass($1) AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
    ORDER BY indisprimary DESC";

/// The key `onConflict`. `C` names a column: as it is configured, or by its index in the mapping.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum OnConflict<C = String> {
    Reject,
    Ignore,
    /// An empty `key` is found in the catalog.
    Update {
        key: Vec<C>,
        latest_by: Option<C>,
    },
}

impl OnConflict {
    /// Finds its columns among those of the mapping. `table` is a name in a statement.
    pub(super) async fn resolve(
        &self,
        connection: &Connection,
        table: &str,
        columns: &[Column],
    ) -> Result<OnConflict<usize>, Failure> {
        let (key, latest_by) = match self {
            OnConflict::Reject => return Ok(OnConflict::Reject),
            OnConflict::Ignore => return Ok(OnConflict::Ignore),
            OnConflict::Update { key, latest_by } => (key, latest_by),
        };
        let index_of = |name: &str| columns.iter().position(|column| column.name == name);
        let find = |written: &String| {
            let Identifier { exact, folded } = Identifier::of(written);
            let missing = || {
                Failure::Unavailable(format!(
                    "conflictKey or latestBy names `{written}`; add it to to.postgres.columns"
                ))
            };
            index_of(&exact).or_else(|| index_of(&folded)).ok_or_else(missing)
        };
        let (key, latest_by) =
            (key.iter().map(find).collect::<Result<Vec<_>, _>>()?, latest_by.as_ref().map(find).transpose()?);
        if !key.is_empty() {
            return Ok(OnConflict::Update { key, latest_by });
        }
        let mut keys = Vec::new();
        for row in connection.transaction(UNIQUE_KEYS, &[(&table, Type::TEXT)]).await? {
            let (is_primary, names): (bool, Vec<&str>) = (row.try_get(0)?, row.try_get(1)?);
            keys.extend(names.into_iter().map(index_of).collect::<Option<Vec<_>>>().map(|key| (is_primary, key)));
        }
        match &keys[..] {
            [(true, key), ..] | [(_, key)] => Ok(OnConflict::Update { key: key.clone(), latest_by }),
            _ => Err(Failure::Unavailable(format!(
                "`onConflict: update` needs one unique constraint among the columns, and there are {}; add one, or name its columns in \
                 to.postgres.conflictKey",
                keys.len()
            ))),
        }
    }
}

impl OnConflict<usize> {
    /// The end of an `INSERT INTO … AS existing`: it takes the rows from the query `messages` if `fence` holds. The query has the columns
    /// `v0`, `v1` and so on.
    pub(super) fn insertion_of(&self, columns: &[Column], messages: &str, fence: &str) -> String {
        let list = |indexes: &[usize], part: &dyn Fn(usize) -> String, separator| {
            Vec::from_iter(indexes.iter().copied().map(part)).join(separator)
        };
        let (value, name) = (|index| format!("v{index}"), |index: usize| quote(&columns[index].name));
        let all = Vec::from_iter(0..columns.len());
        let values = list(&all, &value, ", ");
        let (key, latest_by) = match self {
            OnConflict::Reject => return format!("SELECT {values} FROM ({messages}) AS typed {fence}"),
            OnConflict::Ignore => {
                return format!("SELECT {values} FROM ({messages}) AS typed {fence} ON CONFLICT DO NOTHING");
            }
            OnConflict::Update { key, latest_by } => (key, *latest_by),
        };
        // A statement may update a row only once. Keys with a null differ from all others.
        let has_null = list(key, &|index| format!("v{index} IS NULL"), " OR ");
        let distinct = format!("{}, CASE WHEN {has_null} THEN number END", list(key, &value, ", "));
        let others = Vec::from_iter(all.iter().copied().filter(|index| !key.contains(index)));
        let changes = list(
            if others.is_empty() { key } else { &others },
            &|index| format!("{0} = excluded.{0}", name(index)),
            ", ",
        );
        let order = latest_by.map(|index| format!("v{index} DESC NULLS LAST, ")).unwrap_or_default();
        let is_later =
            latest_by.map(|index| format!("WHERE existing.{0} IS NULL OR existing.{0} <= excluded.{0}", name(index)));
        format!(
            "SELECT DISTINCT ON ({distinct}) {values} FROM (SELECT *, row_number() OVER () AS number FROM ({messages}) AS typed) AS numbered
             {fence} ORDER BY {distinct}, {order}number DESC ON CONFLICT ({}) DO UPDATE SET {changes} {}",
            list(key, &name, ", "),
            is_later.unwrap_or_default()
        )
    }
}
