//! The transaction that makes delivery exactly once: it inserts the rows of a batch if, and only if, it moves the position.

use std::cell::Cell;
use std::ops::Range;
use std::sync::LazyLock;

use super::connection::{BEGIN, Connection, Error, Parameter};
use super::positions::Positions;
use super::rows::{Array, Mapping, Rows, insertion};
use super::table::Table;
use crate::batch::{Batch, Ticket};
use crate::target::Failure;

/// A bug that a test plants in a debug build, to prove that it would find it: a bridge that has lost a race inserts its rows anyway.
static IGNORES_LOST_RACE: LazyLock<bool> = LazyLock::new(|| {
    cfg!(debug_assertions) && std::env::var_os("MQTT_BRIDGE_BREAK").is_some_and(|bug| bug == "ignore-lost-race")
});

pub(super) struct Commit<'a> {
    pub connection: &'a Connection,
    pub positions: Positions<'a>,
    pub rows: &'a Rows<'a>,
    /// The rows of one statement.
    pub rows_max: &'a Cell<usize>,
}

/// Fails if the server would refuse every insert, as without the right or into a generated column.
pub(super) async fn explain(connection: &Connection, table: &Table) -> Result<(), Failure> {
    let mapping = Mapping::of(Vec::new());
    let rows = Rows::new(&mapping, &table.columns);
    connection.transaction(&format!("EXPLAIN {}", insertion(table, 0)), &parameters(&rows.arrays(0..0))).await?;
    Ok(())
}

impl Commit<'_> {
    /// Commits the batch with one statement. False: nothing has changed, since the server refuses a row, or needs smaller steps.
    pub(super) async fn at_once(&self, batch: &Batch<'_>) -> Result<bool, Failure> {
        if self.rows.len() > self.rows_max.get() {
            return Ok(false);
        }
        let (moving, arrays) = (self.positions.moving(batch.before, &batch.after), self.arrays(0..self.rows.len()));
        let of_position = moving.parameters();
        let fence = if *IGNORES_LOST_RACE { "" } else { "WHERE EXISTS (TABLE moved)" };
        let insertion = insertion(self.positions.table, of_position.len());
        let statement = format!("WITH moved AS ({}), written AS ({insertion} {fence}) TABLE moved", moving.statement());
        match self.connection.transaction(&statement, &[of_position, parameters(&arrays)].concat()).await {
            Ok(moved) if moved.is_empty() => Err(Failure::MOVED),
            Ok(_) => Ok(true),
            Err(error) if error.of_content().is_some() => Ok(false),
            Err(error) => Err(self.failure(error, self.rows.len())),
        }
    }

    /// Commits the batch without the rows that the server refuses, which it rejects.
    ///
    /// A step that fails is halved, and after one that succeeds the next is twice as long. So a bad row among good ones costs a few
    /// statements, and one among bad ones costs one.
    pub(super) async fn in_steps(&self, batch: &mut Batch<'_>, tickets: &[Ticket]) -> Result<(), Failure> {
        self.connection.execute(&BEGIN).await?;
        // What fails without any row, such as a trigger on the statement, is not the fault of a message.
        self.insert("SAVEPOINT step", 0..0).await?;
        let (mut from, mut length, mut before_step) = (0, self.rows.len() / 2, KEEP);
        while from < self.rows.len() {
            length = length.clamp(1, self.rows_max.get()).min(self.rows.len() - from);
            let Err(error) = self.insert(before_step, from..from + length).await else {
                (from, length, before_step) = (from + length, 2 * length, KEEP);
                continue;
            };
            let Some(reason) = error.of_content() else { return Err(self.failure(error, length)) };
            if length == 1 {
                batch.reject(tickets[from], &format!("PostgreSQL: {reason}"));
                from += 1;
            }
            (length, before_step) = (length / 2, UNDO);
        }
        // The position comes last, since it has the rejections. If another bridge was faster, they are forgotten with the rows.
        let moving = self.positions.moving(batch.before, &batch.after);
        if self.connection.query_after(before_step, &moving.statement(), &moving.parameters()).await?.is_empty() {
            return Err(Failure::MOVED);
        }
        self.connection.execute("COMMIT").await?;
        // A limit that a passing overload has set must not stay.
        self.rows_max.set(self.rows_max.get().saturating_add(self.rows_max.get().div_ceil(16)));
        Ok(())
    }

    async fn insert(&self, commands_before: &str, rows: Range<usize>) -> Result<(), Error> {
        let statement = insertion(self.positions.table, 0);
        self.connection.query_after(commands_before, &statement, &parameters(&self.arrays(rows))).await.map(drop)
    }

    fn arrays(&self, rows: Range<usize>) -> Vec<Array<'_>> {
        let arrays = self.rows.arrays(rows);
        self.connection.expect_bytes(arrays.iter().map(|array| array.elements.len()).sum());
        arrays
    }

    /// A statement that has taken too long would do so again, unless it gets fewer rows.
    fn failure(&self, error: Error, rows: usize) -> Failure {
        if error.is_statement_timeout() {
            self.rows_max.set((rows / 4).max(1));
        }
        error.into()
    }
}

/// Ends a step that has succeeded, and one that has failed.
const KEEP: &str = "RELEASE step; SAVEPOINT step";
const UNDO: &str = "ROLLBACK TO step";

fn parameters<'a>(arrays: &'a [Array<'_>]) -> Vec<Parameter<'a>> {
    arrays.iter().map(|array| (array as _, array.array_type())).collect()
}
