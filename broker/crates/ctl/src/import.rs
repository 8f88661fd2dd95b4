//! `mqtt-broker ctl import`: prints what `mqtt_import` makes of another broker's files, and stores the retained messages that it reads.

pub(crate) mod stored;

use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use mqtt_admin_api::retained::{RetainedBatch, add_retained, store_retained};
use mqtt_import::retained::{self, Copied, Source};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::admin_client::{AdminClient, Refusal};
use crate::brokers::{address, credentials, options};
use crate::choice::one_that_answers;
use crate::flags::{CtlArguments, ImportArguments, ImportFiles, ImportSource, Output};
use crate::locator::Locator;
use crate::output::{answer, say, say_unchanged};

/// How long the other broker may take for an answer.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a request is sent while the cluster cannot store it.
const ATTEMPTS: usize = 5;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn run(asked: &CtlArguments, locator: &Locator, wanted: &ImportArguments) -> Result<()> {
    let Some(files) = &wanted.files else { return copy_retained(asked, locator, &wanted.source) };
    ensure!(
        !matches!((files, asked.output), (ImportFiles::Emqx(users), Output::Json) if users.as_password_file),
        "a password file is not JSON: remove --as-password-file or --output"
    );
    let imported = mqtt_import::translate(files)?;
    let said = imported.text.map_or(Ok(()), |text| print(&text, asked.output));
    imported.verdict.and(said)
}

/// Prints the documents as they are, or as a list in JSON.
fn print(yaml: &str, output: Output) -> Result<()> {
    match output {
        // In YAML, an escape means something only between double quotes.
        Output::Table => say_unchanged(yaml.as_bytes()),
        Output::Json => {
            let items =
                serde_yaml::Deserializer::from_str(yaml).map(Value::deserialize).collect::<Result<Vec<_>, _>>()?;
            say(&format!("{:#}\n", json!({ "apiVersion": "v1", "kind": "List", "items": items })))
        }
    }
}

fn copy_retained(asked: &CtlArguments, locator: &Locator, flags: &ImportSource) -> Result<()> {
    let url = flags.url.as_deref().unwrap_or_default().trim_end_matches('/');
    ensure!(!url.contains('@'), "the address has credentials: give them with --user and --password-file");
    ensure!(url.contains("://"), "{url}: write mqtt://HOST:PORT, or `import mosquitto`");
    let address = address(url, flags.ca_file.as_deref()).with_context(|| url.to_owned())?;
    let credentials = credentials(flags.user.as_deref(), flags.password.as_deref(), flags.password_file.as_deref())?;
    let source = Source::new((url, address), credentials, options(SOURCE_TIMEOUT), flags)?;
    let broker = one_that_answers(locator.admin_clients()?)?;
    let store = |batch: &RetainedBatch| {
        store(&broker, batch, flags.replace).with_context(|| format!("storing retained messages at {}", broker.address))
    };
    let Copied { copied, kept, gone, unfit, protocol, verdict } = retained::copy(source, &store)?;
    let verified = matches!(verdict, Ok(true));
    let result = json!({ "copied": copied, "kept": kept, "gone": gone, "unfit": unfit, "protocol": protocol, "verified": verified });
    let mut text = format!("copied {copied} retained messages from {url} (MQTT {protocol})\n");
    text.extend(
        (kept > 0)
            .then(|| format!("{kept} more topics keep the messages that they have here; --replace overwrites those\n")),
    );
    let said = say(&answer(asked, &result, || text));
    verdict.and(said)
}

/// Returns how many topics have kept their messages.
#[expect(clippy::disallowed_methods, reason = "this process has nothing else to do")]
fn store(broker: &AdminClient, batch: &RetainedBatch, replaces: bool) -> Result<usize> {
    let ask = || match replaces {
        true => broker.ask(store_retained(batch)).map(|()| 0),
        false => broker.ask(add_retained(batch)).map(|added| added.kept),
    };
    for _ in 1..ATTEMPTS {
        match ask() {
            Err(error) if error.downcast_ref::<Refusal>().is_some_and(|one| one.is_temporary) => sleep(RETRY_INTERVAL),
            result => return result,
        }
    }
    ask()
}
