//! A table of PostgreSQL as the target. The positions are rows of a second table in the same schema.
//!
//! Behind a pooler, each transaction may run in another session, so nothing outlives one: settings are local, and statements have no
//! name. Every write compares the position, so a connection to a server that has lost commits can write nothing on top of the gap.

mod cell;
mod check;
mod commit;
mod conflict;
mod connection;
mod names;
mod pace;
mod pool;
mod positions;
mod rows;
mod table;

use std::cell::RefCell;
use std::rc::Rc;

use mqtt_runtime::note;
use tokio::sync::RwLock;
use tokio::time::Instant;

use self::commit::Commit;
pub(crate) use self::conflict::{OnConflict, Update};
use self::connection::Connection;
pub(crate) use self::names::TableName;
use self::pace::Pace;
pub(crate) use self::pool::Login;
use self::pool::Pool;
use self::positions::Positions;
use self::rows::{Mapping, Rows};
use self::table::Table;
use crate::batch::Batch;
use crate::config::Config;
use crate::limits::DESCRIPTION_AGE_MAX;
use crate::mapping::{Expression, Message};
use crate::position::Position;
use crate::target::{Earlier, Failure, Target};

/// The section `to.postgres`.
pub(crate) struct Settings {
    pub login: Login,
    pub table: TableName,
    pub columns: Option<Vec<(String, Expression)>>,
    pub on_conflict: OnConflict,
}

pub(crate) struct Postgres {
    pool: Pool,
    name: TableName,
    mapping: Mapping,
    on_conflict: OnConflict,
    /// The bridge's name, its queue and its group.
    reader: [String; 3],
    /// The table as it was last seen, and when.
    table: RefCell<Option<(Rc<Table>, Instant)>>,
    pace: Pace,
    /// A transaction that locks rows in no common order has this alone, so that the bridge's own do not deadlock.
    turns: RwLock<()>,
}

impl Postgres {
    pub(crate) fn new(Settings { login, table, columns, on_conflict }: Settings, config: &Config) -> Postgres {
        Postgres {
            pool: Pool::new(login),
            name: table,
            mapping: columns.map_or_else(Mapping::whole_message, Mapping::of),
            on_conflict,
            reader: [&config.name, &config.queue, &config.group].map(String::clone),
            table: RefCell::new(None),
            pace: Pace::default(),
            turns: RwLock::new(()),
        }
    }

    fn known_table(&self) -> Option<Rc<Table>> {
        let (table, seen_at) = self.table.borrow().clone()?;
        (seen_at.elapsed() < DESCRIPTION_AGE_MAX).then_some(table)
    }

    async fn describe(&self, connection: &Connection) -> Result<Option<Table>, Failure> {
        Table::describe(connection, &self.name, &self.mapping, &self.on_conflict).await
    }

    /// The table as it was a moment ago, if there are positions beside it. A restore may be about to create those, so this does not.
    async fn table_with_positions(&self, connection: &Connection) -> Result<Option<Rc<Table>>, Failure> {
        if let Some(table) = self.known_table() {
            return Ok(Some(table));
        }
        match self.describe(connection).await? {
            Some(table) => Ok(table.has_positions.then(|| self.remember(table))),
            None => {
                self.mapping.creation(&self.name)?;
                let was_dropped = positions::exist(connection, self.name.schema().as_deref()).await?;
                Ok(if was_dropped { Some(self.prepare(connection).await?) } else { None })
            }
        }
    }

    /// The table as it is now. What is missing is created.
    async fn prepare(&self, connection: &Connection) -> Result<Rc<Table>, Failure> {
        let table = match self.describe(connection).await? {
            Some(table) => table,
            None => {
                connection.create(&self.mapping.creation(&self.name)?).await?;
                self.describe(connection).await?.ok_or(Failure::Changed("the table was dropped"))?
            }
        };
        if !table.has_positions {
            connection.create(&positions::creation(&table)).await?;
        }
        Ok(self.remember(Table { has_positions: true, ..table }))
    }

    fn remember(&self, table: Table) -> Rc<Table> {
        let table = Rc::new(table);
        self.table.replace(Some((table.clone(), Instant::now())));
        table
    }

    /// Does the work of a transaction, beside those of other partitions or `is_alone`.
    async fn in_turn<R>(&self, is_alone: bool, work: impl Future<Output = R>) -> R {
        let _turn = match is_alone || self.pace.has_deadlocked.get() {
            true => (None, Some(self.turns.write().await)),
            false => (Some(self.turns.read().await), None),
        };
        work.await
    }

    fn positions<'a>(&'a self, table: &'a Table, partition: u16) -> Positions<'a> {
        Positions { table, reader: &self.reader, partition: partition.into() }
    }

    async fn write_on(&self, connection: &Connection, batch: &mut Batch<'_>) -> Result<(), Failure> {
        let table = match batch.before {
            Some(_) => self.table_with_positions(connection).await?.ok_or(Failure::MOVED)?,
            None => self.prepare(connection).await?,
        };
        batch.tickets_max = self.pace.messages_max(batch.partition);
        let mut rows = Rows::new(&self.mapping, &table.columns);
        let tickets = batch.map(|message| rows.push(message))?;
        let positions = self.positions(&table, batch.partition);
        if batch.before.is_none() {
            positions.adopt_by_history(connection, &batch.after).await?;
        }
        let commit = Commit { connection, positions, rows: &rows, tickets: &tickets, pace: &self.pace };
        // A message is only rejected for the table as it is now.
        let is_unaltered = async || match self.describe(connection).await?.as_ref() == Some(&*table) {
            true => Ok(()),
            false => {
                self.table.take();
                Err(Failure::Changed("the table was altered"))
            }
        };
        if !batch.tally.rejected.is_empty() {
            is_unaltered().await?;
        }
        // Updates are sorted by their key.
        let ignores = self.on_conflict == OnConflict::Ignore;
        let written = async {
            if batch.doubted().len() == 0
                && let Some(accepted) = self.in_turn(ignores, commit.at_once(batch)).await?
            {
                return batch.conclude(accepted.iter());
            }
            is_unaltered().await?;
            self.in_turn(self.on_conflict != OnConflict::Reject, commit.in_steps(batch, &tickets)).await
        }
        .await;
        self.pace.note(batch.partition, tickets.len(), &written);
        written
    }
}

impl Target for Postgres {
    const STORES_POSITIONS: bool = true;

    fn description(&self) -> String {
        format!("postgres {}{}", self.pool.description(), self.name)
    }

    async fn position(&self, partition: u16) -> Result<Option<Position>, Failure> {
        let read = async |connection: &Connection| match self.table_with_positions(connection).await? {
            Some(table) => self.positions(&table, partition).read(connection).await,
            None => Ok(None),
        };
        self.pool.with(read).await
    }

    async fn earlier_positions(&self, partition: u16) -> Result<Vec<Earlier>, Failure> {
        let read = async |connection: &Connection| match self.table_with_positions(connection).await? {
            Some(table) => self.positions(&table, partition).earlier(connection).await,
            None => Ok(Vec::new()),
        };
        self.pool.with(read).await
    }

    async fn adopt(&self, partition: u16, earlier: &Earlier) -> Result<(), Failure> {
        let adopt = async |connection: &Connection| {
            let table = self.table_with_positions(connection).await?.ok_or(Failure::MOVED)?;
            self.positions(&table, partition).adopt(connection, earlier).await
        };
        self.pool.with(adopt).await
    }

    async fn write(&self, batch: &mut Batch<'_>) -> Result<(), Failure> {
        self.pool.with(async |connection| self.write_on(connection, batch).await).await
    }

    async fn check(&self) -> Result<String, Failure> {
        let check = async |connection: &Connection| match self.describe(connection).await? {
            Some(table) => {
                self.mapping.check_types(&table.columns)?;
                check::check_table(connection, &table).await?;
                self.positions(&table, 0).check(connection).await?;
                Ok("the table takes these columns")
            }
            None => {
                self.mapping.creation(&self.name)?;
                check::check_creation(connection, self.name.schema().as_deref(), &self.name.to_string()).await?;
                self.positions(&Table::planned(connection, &self.name).await?, 0).check(connection).await?;
                Ok("the bridge will create the table")
            }
        };
        let found = self.pool.with(check).await?;
        Ok(format!("{}: {found}", self.description()))
    }

    async fn peek_positions(&self, partition: u16) -> Result<(Option<Position>, Vec<Position>), Failure> {
        let read = async |connection: &Connection| {
            let table = match self.describe(connection).await? {
                Some(table) => table,
                None => Table::planned(connection, &self.name).await?,
            };
            if !table.has_positions {
                return Ok((None, Vec::new()));
            }
            let positions = self.positions(&table, partition);
            let earlier = positions.earlier(connection).await?.into_iter().map(|earlier| earlier.position).collect();
            Ok((positions.read(connection).await?, earlier))
        };
        self.pool.with(read).await
    }

    async fn preview(&self) -> impl Fn(&Message<'_>) -> Result<String, String> {
        let table = self.pool.with(async |connection| self.describe(connection).await).await;
        let unknown = |failure: &Failure| {
            note!("{}: {failure}; so the values are shown without the columns' types", self.description())
        };
        let columns = table.inspect_err(unknown).ok().flatten().map(|table| table.columns);
        move |message: &Message<'_>| self.mapping.preview(columns.as_deref(), message)
    }
}
