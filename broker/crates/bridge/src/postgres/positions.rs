//! The table of positions: a row for each partition that a bridge writes into a table of the same schema.
//!
//! A position is only moved if the row has the content that the bridge knows. A counter could repeat after a restore.

use std::collections::BTreeMap;
use std::rc::Rc;

use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::check::{UPSERT_COMMANDS, check_creation, check_policies};
use super::connection::{Connection, Parameter};
use super::names::quote;
use super::table::Table;
use crate::limits::EARLIER_POSITIONS_MAX;
use crate::position::Position;
use crate::target::{Earlier, Failure};

pub(super) const POSITIONS: &str = "mqtt_bridge_positions";

/// Finds the rows of all bridges for one partition.
const PARTITION: &str = "table_name = $1 AND queue = $2 AND group_name = $3 AND partition = $4";

/// What [`position`] reads.
const COLUMNS: &str = "sought_at_ms, next_offset, histories, offsets, rejected";

/// The row of one partition.
pub(super) struct Positions<'a> {
    pub table: &'a Table,
    /// The bridge's name, its queue and its group.
    pub reader: &'a [String; 3],
    pub partition: i32,
}

/// A position as its columns have it.
struct Columns {
    sought_at_ms: i64,
    next: i64,
    histories: Vec<String>,
    offsets: Vec<i64>,
}

/// The parameters of a move.
pub(super) struct Move<'a> {
    row: &'a Positions<'a>,
    before: Option<Columns>,
    after: Columns,
    /// `None` if they stay as they are.
    rejected: Option<Vec<u8>>,
}

pub(super) fn creation(table: &Table) -> String {
    format!(
        "CREATE TABLE IF NOT EXISTS {} (
             table_name text, queue text, group_name text, partition integer, bridge text,
             sought_at_ms bigint NOT NULL, next_offset bigint NOT NULL, histories text[] NOT NULL, offsets bigint[] NOT NULL,
             rejected bytea NOT NULL, PRIMARY KEY (table_name, queue, group_name, partition, bridge))",
        table.beside(POSITIONS)
    )
}

/// Whether this schema, or without one the search path, has the complete table.
pub(super) async fn exist(connection: &Connection, schema: Option<&str>) -> Result<bool, Failure> {
    let name = schema.map_or_else(|| POSITIONS.to_owned(), |schema| format!("{}.{POSITIONS}", quote(schema)));
    let statement = "SELECT FROM pg_index WHERE indrelid = to_regclass($1) AND indisunique";
    Ok(!connection.transaction(statement, &[(&name, Type::TEXT)]).await?.is_empty())
}

impl Positions<'_> {
    pub(super) async fn read(&self, connection: &Connection) -> Result<Option<Position>, Failure> {
        let statement = format!("SELECT {COLUMNS} FROM {} WHERE {PARTITION} AND bridge = $5", self.name());
        let rows = connection.transaction(&statement, &self.key()).await?;
        let damaged =
            || Failure::Unavailable(format!("the row of partition {} in {POSITIONS} is damaged", self.partition));
        rows.first().map(|row| position(row).ok_or_else(damaged)).transpose()
    }

    /// The rows of other bridges for this table, and those for a table that no longer has its name. The furthest comes first.
    pub(super) async fn earlier(&self, connection: &Connection) -> Result<Vec<Earlier>, Failure> {
        let statement = format!(
            "SELECT {COLUMNS}, bridge, table_name FROM {} WHERE queue = $2 AND group_name = $3 AND partition = $4
                 AND CASE WHEN table_name = $1 THEN bridge <> $5 ELSE to_regclass(format('%I.%I', $6, table_name)) IS NULL END
             ORDER BY sought_at_ms DESC, next_offset DESC LIMIT {EARLIER_POSITIONS_MAX}",
            self.name()
        );
        let parameters = [&self.key()[..], &[(&self.table.schema, Type::TEXT)]].concat();
        let earlier = |row: &Row| {
            Some(Earlier { position: position(row)?, bridge: row.try_get(5).ok()?, table: row.try_get(6).ok()? })
        };
        Ok(connection.transaction(&statement, &parameters).await?.iter().filter_map(earlier).collect())
    }

    /// Gives one of those rows the present names.
    pub(super) async fn adopt(&self, connection: &Connection, earlier: &Earlier) -> Result<(), Failure> {
        let (name, columns) = (self.name(), Columns::of(&earlier.position));
        let statement = format!(
            "UPDATE {name} SET table_name = $1, bridge = $5 WHERE queue = $2 AND group_name = $3 AND partition = $4
                 AND table_name = $6 AND bridge = $7 AND sought_at_ms = $8 AND next_offset = $9 AND histories = $10 AND offsets = $11
                 AND NOT EXISTS (SELECT FROM {name} WHERE {PARTITION} AND bridge = $5) RETURNING 1"
        );
        let names: [Parameter<'_>; 2] = [(&earlier.table, Type::TEXT), (&earlier.bridge, Type::TEXT)];
        let adopted =
            connection.transaction(&statement, &[&self.key()[..], &names, &columns.parameters()].concat()).await?;
        if adopted.is_empty() { Err(Failure::MOVED) } else { Ok(()) }
    }

    /// Takes over the row of another bridge name that has the history of the `first` page. It serves where the broker has not told whose
    /// a position is, as with `onMissingPosition: replay`.
    pub(super) async fn adopt_by_history(&self, connection: &Connection, first: &Position) -> Result<(), Failure> {
        let (name, histories) = (self.name(), Columns::of(first).histories);
        let statement = format!(
            "UPDATE {name} SET bridge = $5 WHERE {PARTITION}
                 AND bridge = (SELECT bridge FROM {name} WHERE {PARTITION} AND histories && $6 ORDER BY next_offset DESC LIMIT 1)
                 AND NOT EXISTS (SELECT FROM {name} WHERE {PARTITION} AND bridge = $5) RETURNING 1"
        );
        let parameters = [&self.key()[..], &[(&histories, Type::TEXT_ARRAY)]].concat();
        match connection.transaction(&statement, &parameters).await?.is_empty() {
            true => Ok(()),
            false => Err(Failure::Changed("a bridge of another name has written this partition into the table")),
        }
    }

    /// Fails unless the user may keep positions.
    pub(super) async fn check(&self, connection: &Connection) -> Result<(), Failure> {
        if !self.table.has_positions {
            return check_creation(connection, Some(&self.table.schema), POSITIONS).await;
        }
        let any = Position::default();
        for moving in [self.moving(None, &any), self.moving(Some(&any), &any)] {
            connection.transaction(&format!("EXPLAIN {}", moving.statement()), &moving.parameters()).await?;
        }
        check_policies(connection, &self.name(), &UPSERT_COMMANDS).await
    }

    pub(super) fn moving(&self, before: Option<&Position>, after: &Position) -> Move<'_> {
        let are_kept = before.is_some_and(|before| before.rejected == after.rejected);
        let rejected = (!are_kept).then(|| encode_rejections(after));
        Move { row: self, before: before.map(Columns::of), after: Columns::of(after), rejected }
    }

    fn name(&self) -> String {
        self.table.beside(POSITIONS)
    }

    fn key(&self) -> [Parameter<'_>; 5] {
        let [bridge, queue, group] = self.reader;
        [
            (&self.table.name, Type::TEXT),
            (queue, Type::TEXT),
            (group, Type::TEXT),
            (&self.partition, Type::INT4),
            (bridge, Type::TEXT),
        ]
    }
}

impl Move<'_> {
    /// It returns a row if the position has moved. Of two bridges that race, the second waits for the first and then finds no row.
    pub(super) fn statement(&self) -> String {
        let name = self.row.name();
        match self.before {
            None => format!(
                "INSERT INTO {name} (table_name, queue, group_name, partition, bridge, sought_at_ms, next_offset, histories, offsets, rejected)
                 VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10) ON CONFLICT DO NOTHING RETURNING 1"
            ),
            Some(_) => format!(
                "UPDATE {name} SET sought_at_ms = $6, next_offset = $7, histories = $8, offsets = $9, rejected = coalesce($10, rejected)
                 WHERE {PARTITION} AND bridge = $5 AND sought_at_ms = $11 AND next_offset = $12 AND histories = $13 AND offsets = $14
                 RETURNING 1"
            ),
        }
    }

    pub(super) fn parameters(&self) -> Vec<Parameter<'_>> {
        let mut parameters = Vec::from(self.row.key());
        parameters.extend(self.after.parameters());
        parameters.push((&self.rejected, Type::BYTEA));
        parameters.extend(self.before.iter().flat_map(Columns::parameters));
        parameters
    }
}

impl Columns {
    fn of(position: &Position) -> Columns {
        let (histories, offsets) =
            position.histories.iter().map(|(history, offset)| (format!("{history:016x}"), *offset as i64)).unzip();
        Columns { sought_at_ms: position.sought_at_ms as i64, next: position.next as i64, histories, offsets }
    }

    fn parameters(&self) -> [Parameter<'_>; 4] {
        let Columns { sought_at_ms, next, histories, offsets } = self;
        [(sought_at_ms, Type::INT8), (next, Type::INT8), (histories, Type::TEXT_ARRAY), (offsets, Type::INT8_ARRAY)]
    }
}

/// JSON with the offsets and histories of each reason. As bytes, a reason need not fit the encoding of the database.
fn encode_rejections(position: &Position) -> Vec<u8> {
    let mut by_reason = BTreeMap::<&str, Vec<(u64, u64)>>::new();
    for (place, reason) in &position.rejected {
        by_reason.entry(reason).or_default().push(*place);
    }
    serde_json::to_vec(&by_reason).expect("texts and numbers can be written")
}

fn position(row: &Row) -> Option<Position> {
    let (histories, offsets): (Vec<&str>, Vec<i64>) = (row.try_get(2).ok()?, row.try_get(3).ok()?);
    let history = |(history, offset): (&str, i64)| Some((u64::from_str_radix(history, 16).ok()?, offset as u64));
    let by_reason: BTreeMap<Rc<str>, Vec<(u64, u64)>> = serde_json::from_slice(row.try_get(4).ok()?).ok()?;
    let rejected = by_reason.iter().flat_map(|(reason, places)| places.iter().map(|place| (*place, reason.clone())));
    Some(Position {
        sought_at_ms: row.try_get::<_, i64>(0).ok()? as u64,
        next: row.try_get::<_, i64>(1).ok()? as u64,
        histories: histories.into_iter().zip(offsets).map(history).collect::<Option<_>>()?,
        rejected: rejected.collect(),
    })
}
