//! What becomes of a row that violates a unique constraint.

use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::connection::Connection;
use super::names::{Identifier, quote};
use super::table::Column;
use crate::target::Failure;

/// A row for each [`Constraint`], the primary key first. Before PostgreSQL 15, the catalog has no `indnullsnotdistinct`.
const CONSTRAINTS: &str = "
    SELECT indexrelid::regclass::text, indisprimary, NOT indimmediate, (to_jsonb(pg_index) ->> 'indnullsnotdistinct') = 'true' IS TRUE,
        CASE WHEN indisunique AND indpred IS NULL AND indexprs IS NULL THEN array(SELECT attname::text FROM pg_attribute
            WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]) ORDER BY attnum) END
    FROM pg_index WHERE indrelid = to_regclass($1) AND (indisunique OR indisexclusion) AND indisvalid
    ORDER BY indisprimary DESC, indexrelid";

/// The key `onConflict`, as it is configured or with an [`Upsert`].
#[derive(Debug, PartialEq)]
pub(crate) enum OnConflict<U = Update> {
    Reject,
    Ignore,
    Update(U),
}

/// The keys that belong to `onConflict: update`.
#[derive(Debug, PartialEq)]
pub(crate) struct Update {
    /// If it is empty, it is found in the catalog.
    pub key: Vec<String>,
    pub latest_by: Option<String>,
}

/// An update of one table. It names columns by their indexes in the mapping.
#[derive(Debug, PartialEq)]
pub(super) struct Upsert {
    key: Vec<usize>,
    latest_by: Option<usize>,
    /// The key is `NULLS NOT DISTINCT`.
    are_nulls_equal: bool,
}

/// A unique index or an exclusion constraint.
struct Constraint {
    name: String,
    is_primary: bool,
    is_deferrable: bool,
    are_nulls_equal: bool,
    /// `None` unless an `ON CONFLICT` can name it by columns of the mapping.
    key: Option<Vec<usize>>,
}

/// The parts of a statement that inserts rows.
pub(super) struct Insertion<'a> {
    /// A name in a statement.
    pub table: &'a str,
    pub columns: &'a [Column],
    /// The indexes of the columns that all its rows omit.
    pub omitted: &'a [usize],
    /// A query with the columns `v0`, `v1` and so on.
    pub messages: &'a str,
    /// It takes the rows only if this clause holds.
    pub fence: &'a str,
}

impl OnConflict {
    /// Finds its columns among those of the mapping. `table` is a name in a statement.
    pub(super) async fn resolve(
        &self,
        connection: &Connection,
        table: &str,
        columns: &[Column],
    ) -> Result<OnConflict<Upsert>, Failure> {
        if *self == OnConflict::Reject {
            return Ok(OnConflict::Reject);
        }
        let rows = connection.transaction(CONSTRAINTS, &[(&table, Type::TEXT)]).await?;
        let constraints = rows.iter().map(|row| Constraint::of(row, columns)).collect::<Result<Vec<_>, _>>()?;
        let resolved = match self {
            OnConflict::Update(update) => update.resolve(&constraints, columns).map(OnConflict::Update),
            _ => constraints.iter().try_for_each(Constraint::check_immediate).map(|()| OnConflict::Ignore),
        };
        resolved.map_err(Failure::Unavailable)
    }
}

impl Update {
    fn resolve(&self, constraints: &[Constraint], columns: &[Column]) -> Result<Upsert, String> {
        let find = |written: &String| {
            let Identifier { exact, folded } = Identifier::of(written);
            let missing = || format!("conflictKey or latestBy names `{written}`; add it to to.postgres.columns");
            index_of(columns, &exact).or_else(|| index_of(columns, &folded)).ok_or_else(missing)
        };
        let named = self.key.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        let latest_by = self.latest_by.as_ref().map(find).transpose()?;
        let keys = Vec::from_iter(constraints.iter().filter_map(|one| Some((one.is_primary, one.key.as_ref()?))));
        let key = match keys[..] {
            _ if !named.is_empty() => named,
            [(true, key), ..] | [(_, key)] => key.clone(),
            _ => {
                return Err(format!(
                    "`onConflict: update` needs one unique constraint among the columns, and there are {}; add one, or name its \
                     columns in to.postgres.conflictKey",
                    keys.len()
                ));
            }
        };
        let is_key =
            |other: &Vec<usize>| other.iter().all(|at| key.contains(at)) && key.iter().all(|at| other.contains(at));
        let arbiters = Vec::from_iter(constraints.iter().filter(|one| one.key.as_ref().is_some_and(is_key)));
        arbiters.iter().try_for_each(|one| one.check_immediate())?;
        let are_nulls_equal = arbiters.iter().any(|one| one.are_nulls_equal);
        Ok(Upsert { key, latest_by, are_nulls_equal })
    }
}

impl Constraint {
    fn of(row: &Row, columns: &[Column]) -> Result<Constraint, tokio_postgres::Error> {
        let names: Option<Vec<&str>> = row.try_get(4)?;
        Ok(Constraint {
            name: row.try_get(0)?,
            is_primary: row.try_get(1)?,
            is_deferrable: row.try_get(2)?,
            are_nulls_equal: row.try_get(3)?,
            key: names.and_then(|names| names.into_iter().map(|name| index_of(columns, name)).collect()),
        })
    }

    /// The server plans a statement with a deferrable one, and then refuses each row.
    fn check_immediate(&self) -> Result<(), String> {
        match self.is_deferrable {
            true => Err(format!(
                "the constraint {} is deferrable, and PostgreSQL takes no such constraint for `onConflict`; create it again \
                 without DEFERRABLE",
                self.name
            )),
            false => Ok(()),
        }
    }
}

impl OnConflict<Upsert> {
    /// Whether a column keeps its stored value if a message omits it.
    pub(super) fn keeps(&self, index: usize) -> bool {
        matches!(self, OnConflict::Update(Upsert { key, latest_by, .. })
            if !key.contains(&index) && *latest_by != Some(index))
    }

    pub(super) fn is_latest_by(&self, index: usize) -> bool {
        matches!(self, OnConflict::Update(upsert) if upsert.latest_by == Some(index))
    }

    /// Whether a conflict can leave a row unwritten. The statement then returns a row for each that it writes.
    pub(super) fn may_skip(&self) -> bool {
        matches!(self, OnConflict::Ignore | OnConflict::Update(Upsert { latest_by: Some(_), .. }))
    }

    pub(super) fn statement(&self, insertion: &Insertion<'_>) -> String {
        let returning = if self.may_skip() { "RETURNING 1" } else { "" };
        let Insertion { table, columns, messages, fence, .. } = *insertion;
        let ending = match self {
            OnConflict::Reject => "",
            OnConflict::Ignore => "ON CONFLICT DO NOTHING",
            OnConflict::Update(upsert) => return format!("{} {returning}", upsert.statement(insertion)),
        };
        let names = list(0..columns.len(), |index| quote(&columns[index].name), ", ");
        format!("INSERT INTO {table} ({names}) SELECT * FROM ({messages}) AS typed {fence} {ending} {returning}")
    }
}

impl Upsert {
    /// A statement may update a row only once, so it takes one row of each key. It fails if the table has further ways to make keys
    /// equal, such as a collation or a trigger.
    fn statement(&self, insertion: &Insertion<'_>) -> String {
        let Insertion { table, columns, omitted, messages, fence } = *insertion;
        let (name, key) = (|index: usize| quote(&columns[index].name), || self.key.iter().copied());
        let mut distinct = list(key(), |index| format!("v{index}"), ", ");
        if !self.are_nulls_equal {
            let has_null = list(key(), |index| format!("v{index} IS NULL"), " OR ");
            distinct = format!("{distinct}, CASE WHEN {has_null} THEN number END");
        }
        // The server checks the proposed row before it looks for a conflict, so that needs the stored values.
        let listed =
            || (0..columns.len()).filter(|index| !omitted.contains(index) || columns[*index].default.is_some());
        let value = |index: usize| match &columns[index] {
            Column { default: Some(default), type_name, .. } if omitted.contains(&index) => {
                format!("CASE WHEN is_stored THEN s{index} ELSE ({default})::{type_name} END AS v{index}")
            }
            _ => format!("v{index}"),
        };
        let others = Vec::from_iter((0..columns.len()).filter(|at| !self.key.contains(at) && !omitted.contains(at)));
        let changed = if others.is_empty() { &self.key } else { &others };
        let changes = list(changed.iter().copied(), |index| format!("{0} = excluded.{0}", name(index)), ", ");
        let order = self.latest_by.map(|index| format!("v{index} DESC, ")).unwrap_or_default();
        let is_later = |index| format!("WHERE existing.{0} IS NULL OR existing.{0} <= excluded.{0}", name(index));
        format!(
            "INSERT INTO {table} AS existing ({}) SELECT DISTINCT ON ({distinct}) {}
             FROM (SELECT *, row_number() OVER () AS number FROM ({messages}) AS typed) AS numbered {}
             {fence} ORDER BY {distinct}, {order}number DESC ON CONFLICT ({}) DO UPDATE SET {changes} {}",
            list(listed(), name, ", "),
            list(listed(), value, ", "),
            self.join_stored(insertion),
            list(key(), name, ", "),
            self.latest_by.map(is_later).unwrap_or_default()
        )
    }

    /// A join with the row of the same key. It has `is_stored`, and `s0`, `s1` and so on for the omitted columns.
    fn join_stored(&self, Insertion { table, columns, omitted, .. }: &Insertion<'_>) -> String {
        if omitted.is_empty() {
            return String::new();
        }
        let is_equal = |index: usize| {
            let (stored, new) = (format!("stored.{}", quote(&columns[index].name)), format!("numbered.v{index}"));
            match self.are_nulls_equal {
                true => format!("({stored} = {new} OR {stored} IS NULL AND {new} IS NULL)"),
                false => format!("{stored} = {new}"),
            }
        };
        let is_same = list(self.key.iter().copied(), is_equal, " AND ");
        let value = |index: usize| format!("stored.{} AS s{index}", quote(&columns[index].name));
        let values = list(omitted.iter().copied(), value, ", ");
        format!(
            "LEFT JOIN LATERAL (SELECT true AS is_stored, {values} FROM {table} AS stored WHERE {is_same} LIMIT 1) AS kept ON true"
        )
    }
}

fn index_of(columns: &[Column], name: &str) -> Option<usize> {
    columns.iter().position(|column| column.name == name)
}

fn list(indexes: impl Iterator<Item = usize>, part: impl Fn(usize) -> String, separator: &str) -> String {
    Vec::from_iter(indexes.map(part)).join(separator)
}
