//! A table of PostgreSQL as the target. The positions are rows of a second table in the same schema.
//!
//! Behind a pooler, each transaction may run in another session, so nothing outlives one: settings are local, and statements have no
//! name. Every write compares the position, so a connection to a server that has lost commits can write nothing on top of the gap.

mod cell;
mod commit;
mod connection;
mod names;
mod pool;
mod positions;
mod rows;
mod table;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use mqtt_runtime::note;
use tokio::time::Instant;

use self::commit::Commit;
use self::connection::Connection;
pub(crate) use self::names::TableName;
pub(crate) use self::pool::Login;
use self::pool::Pool;
use self::positions::Positions;
use self::rows::{Mapping, Rows};
use self::table::Table;
use crate::batch::Batch;
use crate::config::Config;
use crate::limits::{BATCH_MESSAGES_MAX, DESCRIPTION_AGE_MAX};
use crate::mapping::{Expression, Message};
use crate::position::Position;
use crate::target::{Failure, Target};

/// The section `to.postgres`.
pub(crate) struct Settings {
    pub login: Login,
    pub table: TableName,
    pub columns: Option<Vec<(String, Expression)>>,
}

pub(crate) struct Postgres {
    pool: Pool,
    name: TableName,
    mapping: Mapping,
    /// The bridge's name, its queue and its group.
    reader: [String; 3],
    /// The table as it was last seen, and when.
    table: RefCell<Option<(Rc<Table>, Instant)>>,
    /// The rows of one statement. It falls when a statement takes too long, as with a slow trigger.
    statement_rows_max: Cell<usize>,
}

impl Postgres {
    pub(crate) fn new(Settings { login, table, columns }: Settings, config: &Config) -> Postgres {
        Postgres {
            pool: Pool::new(login),
            name: table,
            mapping: columns.map_or_else(Mapping::whole_message, Mapping::of),
            reader: [&config.name, &config.queue, &config.group].map(String::clone),
            table: RefCell::new(None),
            statement_rows_max: Cell::new(2 * BATCH_MESSAGES_MAX),
        }
    }

    /// The table as it was a moment ago.
    async fn table(&self, connection: &Connection) -> Result<Rc<Table>, Failure> {
        let known = self.table.borrow().clone().filter(|(_, seen_at)| seen_at.elapsed() < DESCRIPTION_AGE_MAX);
        match known {
            Some((table, _)) => Ok(table),
            None => self.prepare(connection).await,
        }
    }

    /// The table as it is now. What is missing is created.
    async fn prepare(&self, connection: &Connection) -> Result<Rc<Table>, Failure> {
        let describe = || Table::describe(connection, &self.name, &self.mapping);
        let table = match describe().await? {
            Some(table) => table,
            None => {
                connection.create(&self.mapping.creation(&self.name)?).await?;
                describe().await?.ok_or(Failure::Changed("the table was dropped"))?
            }
        };
        if !table.has_positions {
            connection.create(&positions::creation(&table)).await?;
        }
        let table = Rc::new(Table { has_positions: true, ..table });
        self.table.replace(Some((table.clone(), Instant::now())));
        Ok(table)
    }

    fn positions<'a>(&'a self, table: &'a Table, partition: u16) -> Positions<'a> {
        Positions { table, reader: &self.reader, partition: partition.into() }
    }

    async fn write_on(&self, connection: &Connection, batch: &mut Batch<'_>) -> Result<(), Failure> {
        let table = self.table(connection).await?;
        let mut rows = Rows::new(&self.mapping, &table.columns);
        let tickets = batch.map(|message| rows.push(message))?;
        let positions = self.positions(&table, batch.partition);
        if batch.before.is_none() {
            positions.adopt(connection, &batch.after).await?;
        }
        let commit = Commit { connection, positions, rows: &rows, rows_max: &self.statement_rows_max };
        // A message is only rejected for the table as it is now.
        let is_unaltered = async || match self.prepare(connection).await? == table {
            true => Ok(()),
            false => Err(Failure::Changed("the table was altered")),
        };
        if !batch.tally.rejected.is_empty() {
            is_unaltered().await?;
        }
        if commit.at_once(batch).await? {
            return Ok(());
        }
        is_unaltered().await?;
        commit.in_steps(batch, &tickets).await
    }
}

impl Target for Postgres {
    const STORES_POSITIONS: bool = true;

    fn description(&self) -> String {
        format!("postgres {}{}", self.pool.description(), self.name)
    }

    async fn position(&self, partition: u16) -> Result<Option<Position>, Failure> {
        let read = async |connection: &Connection| {
            let table = self.table(connection).await?;
            self.positions(&table, partition).read(connection).await
        };
        self.pool.with(read).await
    }

    async fn write(&self, batch: &mut Batch<'_>) -> Result<(), Failure> {
        self.pool.with(async |connection| self.write_on(connection, batch).await).await
    }

    async fn check(&self) -> Result<String, Failure> {
        let check = async |connection: &Connection| match Table::describe(connection, &self.name, &self.mapping).await?
        {
            Some(table) => {
                commit::explain(connection, &table).await?;
                self.positions(&table, 0).check(connection).await?;
                Ok("the table takes these columns")
            }
            None => {
                self.mapping.creation(&self.name)?;
                table::check_creation(connection, self.name.schema().as_deref(), &self.name.to_string()).await?;
                Ok("the bridge will create the table")
            }
        };
        let found = self.pool.with(check).await?;
        Ok(format!("{}: {found}", self.description()))
    }

    async fn preview(&self) -> impl Fn(&Message<'_>) -> Result<String, String> {
        let table =
            self.pool.with(async |connection| Table::describe(connection, &self.name, &self.mapping).await).await;
        let unknown = |failure: &Failure| {
            note!("{}: {failure}; so the values are shown without the columns' types", self.description())
        };
        let columns = table.inspect_err(unknown).ok().flatten().map(|table| table.columns);
        move |message: &Message<'_>| self.mapping.preview(columns.as_deref(), message)
    }
}
