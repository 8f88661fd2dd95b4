//! The transaction that makes delivery exactly once: it inserts the rows of a batch if, and only if, it moves the position.

use std::ops::Range;

use super::connection::{Connection, Error};
use super::pace::Pace;
use super::positions::Positions;
use super::rows::{Array, Rows, insertion, parameters};
use crate::batch::{Batch, Ticket};
use crate::limits::{DATABASE_BYTES_PER_SECOND_MIN, DOUBTS_MAX, STATEMENTS_IN_FLIGHT_MAX};
use crate::target::{Failure, IGNORES_LOST_RACE};

pub(super) struct Commit<'a> {
    pub connection: &'a Connection,
    pub positions: Positions<'a>,
    pub rows: &'a Rows<'a>,
    /// One for each message of the rows.
    pub tickets: &'a [Ticket<'a>],
    pub pace: &'a Pace,
}

impl Commit<'_> {
    /// Commits the batch with one statement, and returns its messages unless conflicts have skipped all.
    /// `None`: nothing has changed, since the server refuses a row, or needs smaller steps.
    pub(super) async fn at_once(&self, batch: &Batch<'_>) -> Result<Option<&[Ticket<'_>]>, Failure> {
        let rows = self.rows.of(0..self.rows.len());
        if self.rows.runs(rows.clone()).len() > 1 {
            return Ok(None);
        }
        let (moving, arrays) = (self.positions.moving(batch.before, &batch.after), self.rows.arrays(rows.clone()));
        self.connection.expect_bytes(bytes_of(&arrays));
        let of_position = moving.parameters();
        let fence = if *IGNORES_LOST_RACE { "" } else { "WHERE EXISTS (TABLE moved)" };
        let insertion = insertion(self.positions.table, self.rows.omitted(&rows), of_position.len(), fence);
        let has_written = if self.may_skip() { "EXISTS (TABLE written)" } else { "true" };
        let statement =
            format!("WITH moved AS ({}), written AS ({insertion}) SELECT {has_written} FROM moved", moving.statement());
        match self.connection.transaction(&statement, &[of_position, parameters(&arrays)].concat()).await {
            Ok(moved) if moved.is_empty() => Err(Failure::MOVED),
            Ok(moved) => Ok(Some(if moved[0].try_get(0)? { self.tickets } else { &[] })),
            Err(error) if error.refusal().is_some() => Ok(None),
            Err(error) => Err(self.failure(error, 0..self.rows.len())),
        }
    }

    /// Commits the batch without the messages that the server refuses, unless one of those has to wait.
    pub(super) async fn in_steps<'a>(&self, batch: &mut Batch<'a>, tickets: &[Ticket<'a>]) -> Result<(), Failure> {
        self.connection.execute(self.connection.begin()).await?;
        // What fails without any row, such as a missing right or a trigger on the statement, is not the fault of a message.
        self.insert("SAVEPOINT step", 0..0).await?;
        let before_step = self.insert_in_steps(batch, tickets).await?;
        // The position comes last, since it has the rejections. If another bridge was faster, they are forgotten with the rows.
        let moving = self.positions.moving(batch.before, &batch.after);
        if self.connection.execute_all(before_step, &[(moving.statement(), moving.parameters())]).await? == 0 {
            return Err(Failure::MOVED);
        }
        self.connection.execute("COMMIT").await?;
        Ok(())
    }

    /// Inserts what the server takes, and concludes the batch. Returns the commands that end the last step.
    ///
    /// A step that fails is halved, and after one that succeeds the next is twice as long. So a bad row among good ones costs a few
    /// statements, and one among bad ones costs one.
    ///
    /// A step whose rows conflicts have all skipped is no evidence that the table takes any.
    async fn insert_in_steps<'a>(
        &self,
        batch: &mut Batch<'a>,
        tickets: &[Ticket<'a>],
    ) -> Result<&'static str, Failure> {
        let (mut from, mut length, mut before_step) = (0, tickets.len().div_ceil(2), KEEP);
        let (mut accepted, mut doubts_in_a_row, mut untried) = (Vec::new(), 0, None);
        let mut taken_to = 0;
        while from < tickets.len() {
            length = length.clamp(1, tickets.len() - from);
            let step = from..from + length;
            let error = match self.insert(before_step, step.clone()).await {
                Ok(written) => {
                    accepted.extend(tickets[step].iter().filter(|_| written > 0));
                    (from, length, before_step, doubts_in_a_row) = (from + length, 2 * length, KEEP, 0);
                    taken_to = from;
                    continue;
                }
                Err(error) => error,
            };
            let Some(refusal) = error.refusal() else { return Err(self.failure(error, from..from + length)) };
            if length == 1 {
                let (ticket, is_of_content) = (tickets[from], batch.evidence.rejects_at_once(&refusal.cause));
                let needs_evidence = batch.evidence.doubt(&ticket, &refusal.cause);
                // The server has taken nothing since `taken_to`, perhaps for a limit of the transaction. So the rest gets one of its own.
                let is_last = from + 1 == tickets.len().min(taken_to + DOUBTS_MAX);
                if is_last && taken_to > 0 && is_of_content {
                    self.connection.execute("ROLLBACK").await?;
                    return Err(batch.wait_at(&tickets[taken_to], refusal.words));
                }
                batch.refuse(ticket, refusal);
                doubts_in_a_row += usize::from(batch.evidence.lacks_witness(&ticket));
                from += 1;
                if !needs_evidence && !is_of_content {
                    // It waits, whatever the server says to the others.
                    from = tickets.len();
                } else if doubts_in_a_row >= DOUBTS_MAX && from + 1 < tickets.len() {
                    // The server may refuse all, so only the last is tried.
                    (untried, from) = (Some(&tickets[from]), tickets.len() - 1);
                }
            }
            (length, before_step) = (length / 2, UNDO);
        }
        batch.conclude(accepted.into_iter())?;
        let Some(untried) = untried else { return Ok(before_step) };
        Err(batch.wait_at(untried, format!("many messages before {untried} are refused")))
    }

    fn may_skip(&self) -> bool {
        self.positions.table.on_conflict.may_skip()
    }

    /// Returns the number of rows that no conflict has skipped.
    ///
    /// Only the server knows all ways in which two keys are equal, so if it finds such among the rows of a message, each goes alone.
    async fn insert(&self, commands_before: &str, messages: Range<usize>) -> Result<usize, Error> {
        let rows = self.rows.of(messages.clone());
        match self.insert_runs(commands_before, &self.rows.runs(rows.clone())).await {
            Err(error) if error.is_repeated_key() && messages.len() == 1 && rows.len() > 1 => {
                self.insert_runs(UNDO, &Vec::from_iter(rows.map(|row| row..row + 1))).await
            }
            inserted => inserted,
        }
    }

    /// Inserts each run of rows with a statement of its own.
    async fn insert_runs(&self, mut commands_before: &str, runs: &[Range<usize>]) -> Result<usize, Error> {
        let mut returned = 0;
        for runs in runs.chunks(STATEMENTS_IN_FLIGHT_MAX) {
            let arrays = Vec::from_iter(runs.iter().map(|rows| self.rows.arrays(rows.clone())));
            self.connection.expect_bytes(arrays.iter().map(|arrays| bytes_of(arrays)).sum());
            let statements = Vec::from_iter(runs.iter().zip(&arrays).map(|(rows, arrays)| {
                (insertion(self.positions.table, self.rows.omitted(rows), 0, ""), parameters(arrays))
            }));
            returned += self.connection.execute_all(std::mem::take(&mut commands_before), &statements).await?;
        }
        Ok(if self.may_skip() { returned } else { runs.iter().map(Range::len).sum() })
    }

    /// A single large message whose statement has taken too long gets more time at the next attempt.
    fn failure(&self, error: Error, messages: Range<usize>) -> Failure {
        if self.connection.is_statement_timeout(&error)
            && messages.len() == 1
            && bytes_of(&self.rows.arrays(self.rows.of(messages.clone()))) > DATABASE_BYTES_PER_SECOND_MIN
        {
            self.connection.note_slow_link();
        }
        self.pace.has_deadlocked.update(|before| before || error.is_deadlock());
        match self.tickets.get(messages.start).filter(|_| !messages.is_empty()) {
            Some(first) => Failure::Unavailable(format!("{error} (next is {first})")),
            None => error.into(),
        }
    }
}

/// Ends a step that has succeeded, and one that has failed.
const KEEP: &str = "RELEASE step; SAVEPOINT step";
const UNDO: &str = "ROLLBACK TO step";

fn bytes_of(arrays: &[Array<'_>]) -> usize {
    arrays.iter().map(|array| array.elements.len()).sum()
}
