//! The table as the catalog describes it: where it is, and the types of the columns that the bridge fills.

use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::cell::Kind;
use super::conflict::OnConflict;
use super::connection::{Connection, Parameter};
use super::names::{Identifier, TableName, quote};
use super::positions::{self, POSITIONS};
use super::rows::Mapping;
use crate::config::suggestion;
use crate::target::Failure;

/// A row for each column. A domain is replaced by its base type without a length, since a cast to either would cut a text that is too
/// long, whereas the assignment refuses it.
const DESCRIBE: &str = "
    WITH RECURSIVE relation AS (
        SELECT oid, relname, relnamespace, relkind, relpersistence,
            EXISTS (SELECT FROM pg_trigger WHERE tgrelid = pg_class.oid AND NOT tgisinternal)
            OR relkind = 'p' AND EXISTS (SELECT FROM pg_inherits JOIN pg_class part ON part.oid = inhrelid WHERE inhparent = pg_class.oid
                AND (part.relkind = 'p' OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = part.oid AND NOT tgisinternal))) AS has_triggers
        FROM pg_class WHERE oid = coalesce(to_regclass($1), to_regclass($2))
    ), columns AS (
        SELECT attnum, attname, atttypid AS type, attnotnull, atthasdef OR attidentity <> '' AS has_default
        FROM pg_attribute WHERE attrelid = (SELECT oid FROM relation) AND attnum > 0 AND NOT attisdropped
        UNION ALL
        SELECT attnum, attname, typbasetype, attnotnull OR typnotnull, has_default OR typdefault IS NOT NULL
        FROM columns JOIN pg_type ON oid = type WHERE typtype = 'd'
    )
    SELECT nspname::text, relname::text, relpersistence = 'p' AND relkind <> 'f',
        (SELECT EXISTS (SELECT FROM pg_index WHERE indrelid = beside.oid AND indisunique)
            FROM pg_class beside WHERE relnamespace = relation.relnamespace AND relname = $3::name),
        attname::text, format_type(type, -1), attnotnull AND NOT has_triggers AND relkind IN ('r', 'p'), has_default
    FROM relation JOIN pg_namespace ON pg_namespace.oid = relnamespace, columns
    WHERE (SELECT typtype FROM pg_type WHERE oid = type) <> 'd' ORDER BY attnum";

/// A row if row-level security applies to the user, and no policy lets it insert.
const LACKS_POLICY: &str = "
    SELECT WHERE row_security_active(to_regclass($1)) AND NOT EXISTS (
        SELECT FROM pg_policy, unnest(polroles) AS role
        WHERE polrelid = to_regclass($1) AND polpermissive AND polcmd IN ('a', '*')
            AND CASE WHEN role = 0 THEN true ELSE pg_has_role(role, 'USAGE') END)";

/// The sequences that the defaults of other columns than these need, and that the user may not use.
const FORBIDDEN_SEQUENCES: &str = "
    SELECT refobjid::regclass::text FROM pg_attrdef
        JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
        JOIN pg_depend ON (classid, objid, refclassid) = ('pg_attrdef'::regclass, pg_attrdef.oid, 'pg_class'::regclass)
        JOIN pg_class ON pg_class.oid = refobjid
    WHERE adrelid = to_regclass($1) AND attname::text <> ALL ($2)
        AND CASE WHEN relkind = 'S' THEN NOT has_sequence_privilege(refobjid, 'USAGE, UPDATE') END";

#[derive(Debug, PartialEq)]
pub(super) struct Table {
    pub schema: String,
    pub name: String,
    /// Whether its schema has the table of positions.
    pub has_positions: bool,
    /// One for each column of the mapping, in that order.
    pub columns: Vec<Column>,
    pub on_conflict: OnConflict<usize>,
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
        let all = rows.iter().map(Column::of).collect::<Result<Vec<_>, _>>()?;
        let columns = choose(&all, mapping).map_err(Failure::Unavailable)?;
        let has_key: Option<bool> = first.try_get(3)?;
        if has_key == Some(false) {
            let remedy = "as in the middle of a restore; nothing is written until it has one";
            return Err(Failure::Unavailable(format!("the table {POSITIONS} has no primary key, {remedy}")));
        }
        let (schema, name) = (first.try_get(0)?, first.try_get(1)?);
        let table = Table { schema, name, has_positions: has_key.is_some(), columns, on_conflict: OnConflict::Reject };
        Ok(Some(Table {
            on_conflict: on_conflict.resolve(connection, &table.beside(&table.name), &table.columns).await?,
            ..table
        }))
    }

    /// Where the bridge would create the table. It has no columns.
    pub(super) async fn planned(connection: &Connection, name: &TableName) -> Result<Table, Failure> {
        let question = "SELECT coalesce($1, current_schema()::text, '')";
        let answer = connection.transaction(question, &[(&name.schema(), Type::TEXT)]).await?;
        let schema: String = answer.first().map(|row| row.try_get(0)).transpose()?.unwrap_or_default();
        let has_positions = positions::exist(connection, Some(&schema)).await?;
        Ok(Table { schema, name: name.table(), has_positions, columns: Vec::new(), on_conflict: OnConflict::Reject })
    }

    /// Fails if a default needs a sequence that the user may not use. Only a row would show that.
    pub(super) async fn check_sequences(&self, connection: &Connection) -> Result<(), Failure> {
        let (name, columns) = (self.beside(&self.name), Vec::from_iter(self.columns.iter().map(|column| &column.name)));
        let forbidden =
            connection.transaction(FORBIDDEN_SEQUENCES, &[(&name, Type::TEXT), (&columns, Type::TEXT_ARRAY)]).await?;
        let Some(sequence) = forbidden.first().map(|row| row.try_get::<_, &str>(0)).transpose()? else { return Ok(()) };
        Err(Failure::Unavailable(format!("permission denied for sequence {sequence}; grant USAGE on it")))
    }

    /// Fails if row-level security refuses every row.
    pub(super) async fn check_policies(&self, connection: &Connection) -> Result<(), Failure> {
        let name = self.beside(&self.name);
        match connection.transaction(LACKS_POLICY, &[(&name, Type::TEXT)]).await?.is_empty() {
            true => Ok(()),
            false => Err(Failure::Unavailable(format!(
                "the table {name} has row-level security, and no policy lets the user insert; create one FOR INSERT"
            ))),
        }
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
