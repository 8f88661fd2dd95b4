//! The table as the catalog describes it: where it is, and the types of the columns that the bridge fills.

use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::cell::Kind;
use super::conflict::{OnConflict, Upsert};
use super::connection::{Connection, Parameter};
use super::names::{Identifier, TableName, quote};
use super::positions::{self, POSITIONS};
use super::rows::Mapping;
use crate::config::suggestion;
use crate::target::Failure;

/// A row for each column. A domain is replaced by its base type without a length, since a cast to either would cut a text that is too
/// long, whereas the assignment refuses it. A cast to a number or a time has the precision, so that values compare as they are stored.
const DESCRIBE: &str = "
    WITH RECURSIVE relation AS (
        SELECT oid, relname, relnamespace, relkind, relpersistence,
            EXISTS (SELECT FROM pg_trigger WHERE tgrelid = pg_class.oid AND NOT tgisinternal)
            OR relkind = 'p' AND EXISTS (SELECT FROM pg_inherits JOIN pg_class part ON part.oid = inhrelid WHERE inhparent = pg_class.oid
                AND (part.relkind = 'p' OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = part.oid AND NOT tgisinternal))) AS has_triggers
        FROM pg_class WHERE oid = coalesce(to_regclass($1), to_regclass($2))
    ), parts AS (
        SELECT oid, relkind, relpersistence FROM relation
        UNION ALL
        SELECT part.oid, part.relkind, part.relpersistence
        FROM parts JOIN pg_inherits ON inhparent = parts.oid JOIN pg_class part ON part.oid = inhrelid WHERE parts.relkind = 'p'
    ), columns AS (
        SELECT attnum, attname, atttypid AS type, attnotnull, atthasdef OR attidentity <> '' AS has_default, atttypmod AS modifier,
            (SELECT pg_get_expr(adbin, 0) FROM pg_attrdef WHERE (adrelid, adnum) = (attrelid, attnum) AND attgenerated = '') AS fallback
        FROM pg_attribute WHERE attrelid = (SELECT oid FROM relation) AND attnum > 0 AND NOT attisdropped
        UNION ALL
        SELECT attnum, attname, typbasetype, attnotnull OR typnotnull, has_default OR typdefault IS NOT NULL, typtypmod,
            coalesce(fallback, pg_get_expr(typdefaultbin, 0))
        FROM columns JOIN pg_type ON oid = type WHERE typtype = 'd'
    )
    SELECT nspname::text, relname::text, relpersistence = 'p' AND relkind <> 'f',
        (SELECT EXISTS (SELECT FROM pg_index WHERE indrelid = beside.oid AND indisunique)
            FROM pg_class beside WHERE relnamespace = relation.relnamespace AND relname = $3::name),
        attname::text, format_type(type, -1), attnotnull AND NOT has_triggers AND relkind IN ('r', 'p'), has_default,
        CASE WHEN has_default THEN fallback ELSE 'NULL' END,
        format_type(type, CASE WHEN (SELECT typcategory FROM pg_type WHERE oid = type) IN ('N', 'D', 'T') THEN modifier ELSE -1 END),
        (SELECT min(oid)::regclass::text FROM parts WHERE relkind = 'f' OR relkind = 'r' AND relpersistence <> 'p')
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
    pub on_conflict: OnConflict<Upsert>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Column {
    pub name: String,
    /// As a cast writes it.
    pub type_name: String,
    pub kind: Kind,
    /// It is NOT NULL, and no trigger could fill it.
    pub needs_value: bool,
    /// It keeps its stored value if a message omits it.
    pub may_be_omitted: bool,
    /// Its value decides whether a row replaces the stored one.
    pub is_latest_by: bool,
    /// The expression for its value in a new row that omits it. `None` if only the server can fill it, as with an identity.
    pub default: Option<String>,
    has_default: bool,
}

impl Table {
    /// `None` if there is no such table. A table that could take no message fails, since that is not the fault of any message.
    pub(super) async fn describe(
        connection: &Connection,
        name: &TableName,
        mapping: &Mapping,
        on_conflict: &OnConflict,
    ) -> Result<Option<Table>, Failure> {
        let [folded, exact] = name.spellings();
        let parameters: [Parameter<'_>; 3] = [(&folded, Type::TEXT), (&exact, Type::TEXT), (&POSITIONS, Type::TEXT)];
        let rows = connection.transaction(DESCRIBE, &parameters).await?;
        let Some(first) = rows.first() else { return Ok(None) };
        if !first.try_get::<_, bool>(2)? {
            let remedy = "so it can lose rows that its position counts as written; use an ordinary table";
            return Err(Failure::Unavailable(format!("the table is unlogged or foreign, {remedy}")));
        }
        if let Some(partition) = first.try_get::<_, Option<&str>>(10)? {
            let remedy =
                "so it can lose rows that the position counts as written; make it an ordinary table, or detach it";
            return Err(Failure::Unavailable(format!("the partition {partition} is unlogged or foreign, {remedy}")));
        }
        let all = rows.iter().map(Column::of).collect::<Result<Vec<_>, _>>()?;
        let columns = choose(&all, mapping).map_err(Failure::Unavailable)?;
        let has_key: Option<bool> = first.try_get(3)?;
        if has_key == Some(false) {
            let remedy = "as in the middle of a restore; nothing is written until it has one";
            return Err(Failure::Unavailable(format!("the table {POSITIONS} has no primary key, {remedy}")));
        }
        let (schema, name) = (first.try_get(0)?, first.try_get(1)?);
        let mut table =
            Table { schema, name, has_positions: has_key.is_some(), columns, on_conflict: OnConflict::Reject };
        table.on_conflict = on_conflict.resolve(connection, &table.beside(&table.name), &table.columns).await?;
        for (index, column) in table.columns.iter_mut().enumerate() {
            column.may_be_omitted = table.on_conflict.keeps(index);
            column.is_latest_by = table.on_conflict.is_latest_by(index);
        }
        Ok(Some(table))
    }

    /// Where the bridge would create the table. It has no columns.
    pub(super) async fn planned(connection: &Connection, name: &TableName) -> Result<Table, Failure> {
        let question = "SELECT coalesce($1, current_schema()::text, '')";
        let answer = connection.transaction(question, &[(&name.schema(), Type::TEXT)]).await?;
        let schema: String = answer.first().map(|row| row.try_get(0)).transpose()?.unwrap_or_default();
        let has_positions = positions::exist(connection, Some(&schema)).await?;
        Ok(Table { schema, name: name.table(), has_positions, columns: Vec::new(), on_conflict: OnConflict::Reject })
    }

    /// The name in a statement of a table in the same schema.
    pub(super) fn beside(&self, name: &str) -> String {
        format!("{}.{}", quote(&self.schema), quote(name))
    }
}

impl Column {
    fn of(row: &Row) -> Result<Column, tokio_postgres::Error> {
        Ok(Column {
            name: row.try_get(4)?,
            type_name: row.try_get(9)?,
            kind: Kind::of(row.try_get(5)?),
            needs_value: row.try_get(6)?,
            may_be_omitted: false,
            is_latest_by: false,
            has_default: row.try_get(7)?,
            default: row.try_get(8)?,
        })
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
