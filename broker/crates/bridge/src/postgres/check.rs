//! What `--check` asks the database. The server plans the bridge's own statements, and the catalog tells what only a row would show.

use tokio_postgres::types::Type;

use super::conflict::OnConflict;
use super::connection::Connection;
use super::rows::{Mapping, Rows, insertion, parameters};
use super::table::Table;
use crate::target::Failure;

/// A row if row-level security applies to the user, and no policy lets it run this command.
const LACKS_POLICY: &str = "
    SELECT WHERE row_security_active(to_regclass($1)) AND NOT EXISTS (
        SELECT FROM pg_policy, unnest(polroles) AS role
        WHERE polrelid = to_regclass($1) AND polpermissive AND polcmd::text IN ($2, '*')
            AND CASE WHEN role = 0 THEN true ELSE pg_has_role(role, 'USAGE') END)";

/// The sequences that the defaults of other columns than these need, and that the user may not use.
const FORBIDDEN_SEQUENCES: &str = "
    SELECT refobjid::regclass::text FROM pg_attrdef
        JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum)
        JOIN pg_depend ON (classid, objid, refclassid) = ('pg_attrdef'::regclass, pg_attrdef.oid, 'pg_class'::regclass)
        JOIN pg_class ON pg_class.oid = refobjid
    WHERE adrelid = to_regclass($1) AND attname::text <> ALL ($2)
        AND CASE WHEN relkind = 'S' THEN NOT has_sequence_privilege(refobjid, 'USAGE, UPDATE') END";

/// A row if the table is partitioned, and has no partition that stores rows.
const LACKS_PARTITIONS: &str = "
    SELECT FROM pg_class WHERE oid = to_regclass($1) AND relkind = 'p' AND NOT EXISTS (SELECT FROM pg_partition_tree(oid) WHERE isleaf)";

/// The commands of an upsert, each with its letter in the catalog. An insert needs only the first.
pub(super) const UPSERT_COMMANDS: [(&str, &str); 3] = [("INSERT", "a"), ("SELECT", "r"), ("UPDATE", "w")];

/// Fails if the table would refuse every row.
pub(super) async fn check_table(connection: &Connection, table: &Table) -> Result<(), Failure> {
    let name = table.beside(&table.name);
    explain(connection, table).await?;
    check_sequences(connection, table).await?;
    let updates = matches!(table.on_conflict, OnConflict::Update(_));
    check_policies(connection, &name, if updates { &UPSERT_COMMANDS } else { &UPSERT_COMMANDS[..1] }).await?;
    match connection.transaction(LACKS_PARTITIONS, &[(&name, Type::TEXT)]).await?.is_empty() {
        true => Ok(()),
        false => Err(Failure::Unavailable(format!("the table {name} has no partition for any row; create one"))),
    }
}

/// Fails if row-level security refuses one of the commands for every row. `table` is a name in a statement.
pub(super) async fn check_policies(
    connection: &Connection,
    table: &str,
    commands: &[(&str, &str)],
) -> Result<(), Failure> {
    for (command, letter) in commands {
        if !connection.transaction(LACKS_POLICY, &[(&table, Type::TEXT), (letter, Type::TEXT)]).await?.is_empty() {
            return Err(Failure::Unavailable(format!(
                "the table {table} has row-level security, and no policy lets the user {}; create one FOR {command}",
                command.to_lowercase()
            )));
        }
    }
    Ok(())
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

/// Fails if the server would refuse every insert, as without the right, into a generated column, or with a rule.
async fn explain(connection: &Connection, table: &Table) -> Result<(), Failure> {
    let mapping = Mapping::of(Vec::new());
    let rows = Rows::new(&mapping, &table.columns);
    let omissible = Vec::from_iter((0..table.columns.len()).filter(|index| table.columns[*index].may_be_omitted));
    for omitted in [&[][..], &omissible[..]] {
        let statement = format!("EXPLAIN WITH written AS ({}) SELECT", insertion(table, omitted, 0, ""));
        connection.transaction(&statement, &parameters(&rows.arrays(0..0))).await?;
    }
    Ok(())
}

/// Fails if a default needs a sequence that the user may not use.
async fn check_sequences(connection: &Connection, table: &Table) -> Result<(), Failure> {
    let filled = table.columns.iter().filter(|column| !column.may_be_omitted);
    let (name, columns) = (table.beside(&table.name), Vec::from_iter(filled.map(|column| &column.name)));
    let forbidden =
        connection.transaction(FORBIDDEN_SEQUENCES, &[(&name, Type::TEXT), (&columns, Type::TEXT_ARRAY)]).await?;
    let Some(sequence) = forbidden.first().map(|row| row.try_get::<_, &str>(0)).transpose()? else { return Ok(()) };
    Err(Failure::Unavailable(format!("permission denied for sequence {sequence}; grant USAGE on it")))
}
