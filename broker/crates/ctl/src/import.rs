//! `mqtt-broker ctl import`: moving in from another broker. `retained` copies what a running one sends to `source`; `mosquitto`
//! turns files into resources. Deliberately absent: sessions and their queues, which MQTT shows to nobody but their clients.

mod back_ends;
mod completeness;
mod emqx;
mod emqx_conf;
mod folder;
mod listing;
mod manifest;
mod mosquitto;
mod mosquitto_conf;
mod notes;
mod resources;
mod retained;
mod rules;
mod source;
pub(crate) mod stored;
mod translation;
mod users;
mod yaml;

use anyhow::Result;

use crate::flags::{CtlArguments, ImportArguments, ImportFiles};
use crate::locator::Locator;

pub(super) fn run(asked: &CtlArguments, locator: &Locator, wanted: &ImportArguments) -> Result<()> {
    match &wanted.files {
        Some(ImportFiles::Emqx(users)) => emqx::print(users, asked.output),
        Some(ImportFiles::EmqxConf(conf)) => emqx_conf::import(conf, asked.output),
        Some(ImportFiles::Mosquitto(files)) => mosquitto::print(files, asked.output),
        Some(ImportFiles::MosquittoConf(conf)) => mosquitto_conf::import(conf, asked.output),
        None => retained::copy(asked, locator, &wanted.source),
    }
}
