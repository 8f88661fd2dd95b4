//! The brokers of a backup or a restore. They may not be up yet, end meanwhile, or come back at other addresses.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Mutex;

use anyhow::{Context as _, Result};
use mqtt_admin_api::Request;
use mqtt_admin_api::backups::{cut_backup, read_backup_part, restore_backup_part};
use mqtt_admin_api::node::get_node;
use mqtt_model::encoding::encoded;
use mqtt_runtime::limits::VALUE_FILE_BYTES_MAX;
use mqtt_runtime::mutex::lock;
use mqtt_runtime::settings_file;
use mqtt_shard::backup::{BackupAnswer, BackupRequest, CaptureRequest, Failure, RestoreAnswer, RestoreRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::admin_client::{AdminClient, Refusal};
use crate::choice::{one_that_answers, ready_first};
use crate::locator::Locator;

pub(super) struct Brokers {
    locator: Locator,
    choice: Mutex<Choice>,
}

#[derive(Clone)]
enum Choice {
    /// This broker is asked until it fails.
    Made(AdminClient),
    /// The names are looked up again, and the broker that has failed comes last.
    Open { failed: Option<SocketAddr> },
}

impl Brokers {
    pub(super) fn new(locator: &Locator) -> Result<Brokers> {
        if let Some(file) = &locator.access.token_file {
            settings_file::read_to_string(file, VALUE_FILE_BYTES_MAX).with_context(|| file.display().to_string())?;
        }
        Ok(Brokers { locator: locator.clone(), choice: Mutex::new(Choice::Open { failed: None }) })
    }

    /// Fails at once for a wrong address or token.
    pub(super) fn check(&self) -> Result<()> {
        let broker = one_that_answers(self.look_up()?)?;
        broker.ask(get_node())?;
        *lock(&self.choice) = Choice::Made(broker);
        Ok(())
    }

    pub(super) fn back_up(&self, request: &BackupRequest) -> Result<BackupAnswer, Failure> {
        match request {
            // A healthy node refuses to capture a replica that it lacks.
            BackupRequest::Capture { request: part, .. } => {
                self.post(read_backup_part(), request, matches!(part, CaptureRequest::Begin(..)))
            }
            BackupRequest::Positions | BackupRequest::Cut => self.post(cut_backup(), request, false),
        }
    }

    pub(super) fn restore(&self, request: &RestoreRequest) -> Result<RestoreAnswer, Failure> {
        self.post(restore_backup_part(), request, false)
    }

    fn post<A: DeserializeOwned>(
        &self,
        operation: Request<()>,
        request: &impl Serialize,
        may_refuse: bool,
    ) -> Result<A, Failure> {
        let broker = self.choose()?;
        let answer = broker.for_messages().send(operation.with_body(encoded(request))).map_err(|error| {
            if !(may_refuse && error.is::<Refusal>()) {
                *lock(&self.choice) = Choice::Open { failed: Some(broker.address) };
            }
            match error.downcast_ref() {
                Some(Refusal { is_temporary: false, what }) => Failure::Final(what.clone()),
                _ => Failure::Temporary(format!("{error:#}")),
            }
        })?;
        let address = broker.address;
        postcard::from_bytes(&answer).map_err(|error| match error {
            postcard::Error::DeserializeUnexpectedEnd => {
                Failure::Temporary(format!("the answer of {address} is cut short"))
            }
            _ => Failure::Final(format!(
                "the answer of {address} is unknown to this release; use the program of the brokers"
            )),
        })
    }

    fn choose(&self) -> Result<AdminClient, Failure> {
        let failed = match lock(&self.choice).clone() {
            Choice::Made(broker) => return Ok(broker),
            Choice::Open { failed } => failed,
        };
        let mut brokers = self.look_up()?;
        brokers.sort_by_key(|broker| Some(broker.address) <= failed);
        let broker = ready_first(brokers).into_iter().next();
        let broker = broker.ok_or_else(|| Failure::Temporary("no broker has an address".to_owned()))?;
        *lock(&self.choice) = Choice::Made(broker.clone());
        Ok(broker)
    }

    /// The brokers whose names have an address now.
    fn look_up(&self) -> Result<Vec<AdminClient>, Failure> {
        let (mut found, mut unknown) = (Vec::new(), None);
        for locator in self.locator.each_name() {
            match locator.admin_clients() {
                Ok(brokers) => found.extend(brokers),
                Err(error)
                    if error.downcast_ref().is_some_and(|io: &io::Error| io.kind() != ErrorKind::InvalidInput) =>
                {
                    unknown = Some(Failure::Temporary(format!("{error:#}")));
                }
                Err(error) => return Err(Failure::Final(format!("{error:#}"))),
            }
        }
        found.sort_by_key(|broker| broker.address);
        unknown.filter(|_| found.is_empty()).map_or(Ok(found), Err)
    }
}
