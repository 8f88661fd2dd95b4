//! What the bridge knows about InfluxDB beyond its line protocol: its addresses, its errors, and the types of its fields.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_runtime::note;
use serde_json::Value;
use url::Url;

use super::endpoint::Endpoint;
use super::fields::Numeral;
use super::line_protocol::Points;
use crate::limits::{MEASUREMENTS_MAX, WRITTEN_FIELDS_MAX};
use crate::mapping::json;

/// How the path ends at which a version takes lines, the parameter for the database, and the names of nanoseconds. Later versions also
/// have the earlier paths.
const APIS: [(&str, &str, &[&str]); 3] =
    [(PATH_OF_3, "db", &["nanosecond", "ns"]), (PATH_OF_2, "bucket", &["ns"]), ("/write", "db", &["n", "ns"])];
const PATH_OF_2: &str = "/api/v2/write";
const PATH_OF_3: &str = "/api/v3/write_lp";
/// How the errors begin with which InfluxDB 3 reports its own failure. On the paths of earlier versions, they have the status 400.
const OUTAGES: [&str; 5] = [
    "error from wal",
    "error from persister",
    "error from table buffer",
    "catalog update error: object store",
    "cannot write to a ",
];

/// The fields of floats.
#[derive(Default)]
pub(super) struct Floats {
    /// Those that each measurement had when the bridge first needed to know. `None`: the server does not tell.
    told: RefCell<HashMap<String, Option<HashSet<String>>>>,
    /// The keys of those that the bridge has written.
    written: RefCell<HashSet<u64>>,
}

impl Floats {
    /// What stands for a field.
    pub(super) fn key(measurement: &str, field: &str) -> u64 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one((measurement, field))
    }

    pub(super) fn note_written<'a>(&self, keys: impl Iterator<Item = &'a u64>) {
        let mut written = self.written.borrow_mut();
        for key in keys {
            if written.len() >= WRITTEN_FIELDS_MAX {
                written.clear();
            }
            written.insert(*key);
        }
    }

    /// Whether a field has floats, or gets them before with the keys `of_batch`. The error says that the server is away.
    pub(super) async fn include(
        &self,
        (measurement, Numeral { field, .. }): &(String, Numeral),
        of_batch: &HashSet<u64>,
        endpoint: &Endpoint,
        timeout: Duration,
    ) -> Result<Option<bool>, String> {
        let key = Floats::key(measurement, field);
        if of_batch.contains(&key) || self.written.borrow().contains(&key) {
            return Ok(Some(true));
        }
        if let Some(known) = self.told.borrow().get(measurement) {
            return Ok(known.as_ref().map(|floats| floats.contains(field)));
        }
        let floats = floats_in(&field_keys(measurement, endpoint, timeout).await?);
        let (found, mut all) = (floats.as_ref().map(|floats| floats.contains(field)), self.told.borrow_mut());
        if all.len() >= MEASUREMENTS_MAX {
            all.clear();
        }
        all.insert(measurement.clone(), floats);
        Ok(found)
    }
}

impl Numeral {
    /// Why its message waits.
    pub(super) fn conflict(&self) -> String {
        let Numeral { field, source } = self;
        format!(
            "the field {field} has numbers, and this message has a text for it; list the fields in to.http.fields, with \
             `{field}: double({source})` for a number, or `{field}_text: string({source})` for a text"
        )
    }

    /// Whether an answer refuses it for the type of its field.
    pub(super) fn is_refused_in(&self, body: &[u8]) -> bool {
        let (said, field) = (String::from_utf8_lossy(body).replace("\\\"", "\""), &self.field);
        [format!("conflict: input field \"{field}\""), format!("column type for column '{field}'")]
            .iter()
            .any(|words| said.contains(words))
    }
}

/// Refuses another unit than nanoseconds, and names them where InfluxDB 3 would guess.
pub(super) fn set_precision(url: &mut Url) -> Result<()> {
    let names = api_of(url).map_or(&["n", "ns", "nanosecond"][..], |(.., names)| names);
    match parameter(url, "precision") {
        Some(unit) => ensure!(
            names.contains(&unit.as_str()),
            "to.http.url: the bridge writes times in nanoseconds, so remove the parameter `precision`"
        ),
        None if url.path().ends_with(PATH_OF_3) => _ = url.query_pairs_mut().append_pair("precision", names[0]),
        None => {}
    }
    Ok(())
}

/// Only the beginning of an error counts, since its rest may quote a payload.
pub(super) fn reports_outage(body: &[u8]) -> bool {
    let (json, text) = (serde_json::from_slice::<Value>(body).unwrap_or_default(), String::from_utf8_lossy(body));
    let said = json["message"].as_str().or(json["error"].as_str()).unwrap_or(&text);
    OUTAGES.iter().any(|outage| said.trim_start_matches("write buffer error: ").starts_with(outage))
}

/// Fails if the server says that it is a version of InfluxDB for which the URL or the fields are wrong.
pub(super) async fn check(points: &Points, endpoint: &Endpoint, timeout: Duration) -> Result<(), String> {
    let Some((ping, (path, database, _))) = beside(&endpoint.url, "ping").zip(api_of(&endpoint.url)) else {
        return Ok(());
    };
    let answer = endpoint.get(&ping, timeout).await?;
    let Some(version) = answer.headers().get("x-influxdb-version") else { return Ok(()) };
    let mut numbers =
        version.to_str().unwrap_or_default().trim_start_matches('v').split('.').map(|part| part.parse::<u32>().ok());
    let unsigned = points.fields.iter().find(|(_, field)| field.outermost_function() == Some("uint"));
    match (numbers.next().flatten(), unsigned) {
        _ if parameter(&endpoint.url, database).is_none_or(|name| name.is_empty()) => {
            Err(format!("to.http.url: add the parameter `{database}`"))
        }
        (Some(1 | 2), _) if path == PATH_OF_3 => Err(format!(
            "to.http.url: only InfluxDB 3 has {path}; write /write for version 1, and {PATH_OF_2} for version 2"
        )),
        (Some(1), _) if path == PATH_OF_2 && matches!(numbers.next(), Some(Some(..8))) => {
            Err(format!("to.http.url: InfluxDB has {path} from version 1.8 on; write /write?db=NAME"))
        }
        (Some(1), Some((name, _))) => Err(format!("to.http.fields.{name}: InfluxDB 1 takes no uint(…); write int(…)")),
        (Some(1), None) => match field_keys("any", endpoint, timeout).await?["error"].as_str() {
            Some(error) if error.starts_with("database not found") => Err(format!("to.http.url: {error}; create it")),
            _ => Ok(()),
        },
        (Some(3), _) if path != PATH_OF_3 => {
            note!(
                "warning: InfluxDB 3 names the lines that it refuses only at {PATH_OF_3}; write that path in to.http.url"
            );
            Ok(())
        }
        _ => Ok(()),
    }
}

/// The server's result for the fields of a measurement; null if it has no such interface.
async fn field_keys(measurement: &str, endpoint: &Endpoint, timeout: Duration) -> Result<Value, String> {
    let Some(mut url) = beside(&endpoint.url, "query") else { return Ok(Value::Null) };
    let bucket = parameter(&endpoint.url, "bucket").or_else(|| parameter(&endpoint.url, "db")).unwrap_or_default();
    let (database, policy) = bucket.split_once('/').unwrap_or((&bucket, ""));
    let policy = parameter(&endpoint.url, "rp").unwrap_or_else(|| policy.to_owned());
    let names = [&*policy, measurement].into_iter().filter(|name| !name.is_empty()).map(json::string);
    let login = endpoint.url.query_pairs().filter(|(name, _)| name == "u" || name == "p");
    (url.query_pairs_mut().extend_pairs(login))
        .append_pair("db", database)
        .append_pair("q", &format!("SHOW FIELD KEYS FROM {}", Vec::from_iter(names).join(".")));
    let answer = endpoint.get(&url, timeout).await?;
    if matches!(answer.status().as_u16(), 429 | 502..=504) {
        return Err(format!("the server answers {} to the question for its fields", answer.status()));
    }
    Ok(serde_json::from_slice::<Value>(answer.body()).unwrap_or_default()["results"][0].clone())
}

/// The fields of floats in a result of [`field_keys`]; `None` if it does not tell.
fn floats_in(result: &Value) -> Option<HashSet<String>> {
    let floats = result["series"][0]["values"].as_array().into_iter().flatten().filter(|field| field[1] == "float");
    (result.is_object() && result["error"].is_null())
        .then(|| floats.filter_map(|field| Some(field[0].as_str()?.to_owned())).collect())
}

fn api_of(url: &Url) -> Option<(&'static str, &'static str, &'static [&'static str])> {
    APIS.into_iter().find(|(path, ..)| url.path().ends_with(path))
}

/// Another address of the server, if this one is among those of InfluxDB.
fn beside(url: &Url, name: &str) -> Option<Url> {
    let mut other = url.clone();
    other.set_path(&format!("{}/{name}", url.path().strip_suffix(api_of(url)?.0)?));
    other.set_query(None);
    Some(other)
}

fn parameter(url: &Url, wanted: &str) -> Option<String> {
    url.query_pairs().find(|(name, _)| name == wanted).map(|(_, value)| value.into_owned())
}
