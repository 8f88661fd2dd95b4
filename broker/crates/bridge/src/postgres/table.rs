//! The table as the catalog describes it: where it is, and the types of the columns that the bridge fills.

use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::cell::Kind;
use super::connection::{Connection, Parameter};
use super::names::{Identifier, TableName, quote};
use super::positions::POSITIONS;
use super::rows::Mapping;
use crate::config::suggestion;
use crate::target::Failure;

/// A row for each column. A domain is replaced by its base type without a length, since a cast to either would cut a text that is too
/// long, whereas the assignment refuses it.
const DESCRIBE: &str = "
    WITH RECURSIVE relation AS (
        SELECT oid, relname, relnamespace, relkind, relpersistence,
            EXISTS (SELECT FROM pg_trigger WHERE tgrelid = pg_class.oid AND NOT tgisinternal) AS has_triggers
        FROM pg_class WHERE oid = coalesce(to_regclass($1), to_regclass($2))
    ), columns AS (
        SELECT attnum, attname, atttypid AS type, attnotnull, atthasdef OR attidentity <> '' AS has_default
        FROM pg_attribute WHERE attrelid = (SELECT oid FROM relation) AND attnum > 0 AND NOT attisdropped
        UNION ALL
        SELECT attnum, attname, typbasetype, attnotnull OR typnotnull, has_default OR typdefault IS NOT NULL
        FROM columns JOIN pg_type ON oid = type WHERE typtype = 'd'
    )
    SELECT nspname::text, relname::text, relpersistence = 'p' AND relkind <> 'f',
        EXISTS (SELECT FROM pg_class WHERE relnamespace = relation.relnamespace AND relname = $3::name),
        attname::text, format_type(type, -1), attnotnull AND NOT has_triggers AND relkind = 'r', has_default
    FROM relation JOIN pg_namespace ON pg_namespace.oid = relnamespace, columns
    WHERE (SELECT typtype FROM pg_type WHERE oid = type) <> 'd' ORDER BY attnum";

#[derive(Debug, PartialEq)]
pub(super) struct Table {
    pub schema: String,
    pub name: String,
    /// Whether its schema has the table of positions.
    pub has_positions: bool,
    /// One for each column of the mapping, in that order.
    pub columns: Vec<Column>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Column {
    pub name: String,
    /// As a cast writes it.
    pub type_name: String,
    pub kind: Kind,
    /// It is NOT NULL, and no trigger could fill it.
    pub needs_value: bool,
    has_default: bool,
}

impl Table {
    /// `None` if there is no such table. A table that could take no message fails, since that is not the fault of any message.
    pub(super) async fn describe(
        connection: &Connection,
        name: &TableName,
        mapping: &Mapping,
    ) -> Result<Option<Table>, Failure> {
        let [folded, exact] = name.spellings();
        let parameters: [Parameter<'_>; 3] = [(&folded, Type::TEXT), (&exact, Type::TEXT), (&POSITIONS, Type::TEXT)];
        let rows = connection.transaction(DESCRIBE, &parameters).await?;
        let Some(first) = rows.first() else { return Ok(None) };
        if !first.try_get::<_, bool>(2)? {
            let remedy = "so it can lose rows that its position counts as written; use an ordinary table";
            return Err(Failure::Unavailable(format!("the table is unlogged or foreign, {remedy}")));
        }
        let all = rows.iter().map(Column::of).collect::<Result<Vec<_>, _>>()?;
        let columns = choose(&all, mapping).map_err(Failure::Unavailable)?;
        Ok(Some(Table {
            schema: first.try_get(0)?,
            name: first.try_get(1)?,
            has_positions: first.try_get(3)?,
            columns,
        }))
    }

    /// The name in a statement of a table in the same schema.
    pub(super) fn beside(&self, name: &str) -> String {
        format!("{}.{}", quote(&self.schema), quote(name))
    }
}

impl Column {
    fn of(row: &Row) -> Result<Column, tokio_postgres::Error> {
        let type_name: String = row.try_get(5)?;
        let (name, needs_value, has_default) = (row.try_get(4)?, row.try_get(6)?, row.try_get(7)?);
        Ok(Column { name, kind: Kind::of(&type_name), type_name, needs_value, has_default })
    }
}

fn choose(all: &[Column], mapping: &Mapping) -> Result<Vec<Column>, String> {
    let mut chosen: Vec<Column> = Vec::new();
    for written in mapping.names() {
        let Identifier { exact, folded } = Identifier::of(written);
        let named = |name: &str| all.iter().find(|column| column.name == name);
        let Some(column) = named(&exact).or_else(|| named(&folded)) else {
            let names: Vec<&str> = all.iter().map(|column| column.name.as_str()).collect();
            let remedy = match mapping.is_whole_message() {
                true => "; say in to.postgres.columns what these get".to_owned(),
                false => suggestion(written, names.iter().copied()),
            };
            return Err(format!("the table has no column `{written}`, but {}{remedy}", names.join(", ")));
        };
        chosen.push(column.clone());
    }
    match all.iter().find(|column| column.needs_value && !column.has_default && !chosen.contains(column)) {
        Some(Column { name, .. }) => {
            Err(format!("the column `{name}` is NOT NULL and has no default; add it to to.postgres.columns"))
        }
        None => Ok(chosen),
    }
}

/// Fails unless the user may create a table in this schema, or without one in the first of its search path.
pub(super) async fn check_creation(connection: &Connection, schema: Option<&str>, table: &str) -> Result<(), Failure> {
    let question = "SELECT has_schema_privilege(coalesce($1, current_schema()), 'CREATE') IS TRUE";
    let answer = connection.transaction(question, &[(&schema, Type::TEXT)]).await?;
    match answer.first().map(|row| row.try_get(0)).transpose()? {
        Some(true) => Ok(()),
        _ => Err(Failure::Unavailable(format!(
            "the table {table} is missing, and the user may not create it; grant CREATE on its schema, or create the table"
        ))),
    }
}
