//! A small S3 server on loopback, for what a real one does rarely: it holds parts, loses answers, and has pages of two objects.

use std::collections::BTreeMap;
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use mqtt_test_support::http::{read_request, respond};

use super::backup_ctl::Ctl;
use super::*;

pub(crate) struct S3Model {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(crate) struct State {
    pub objects: BTreeMap<String, Vec<u8>>,
    /// The key and the parts, by the id.
    pub uploads: BTreeMap<String, (String, BTreeMap<usize, Vec<u8>>)>,
    /// Parts get no answer meanwhile.
    pub holds_parts: bool,
    /// A completion is carried out and not answered.
    pub loses_completions: bool,
    /// The number of uploads so far.
    pub created: usize,
    has_ended: bool,
}

/// The status with further headers, and the body.
type Answer = (String, Vec<u8>);

impl S3Model {
    pub(crate) fn start() -> S3Model {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let model = S3Model { address: listener.local_addr().unwrap(), state: Arc::default() };
        let state = model.state.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten().take_while(|_| !state.lock().unwrap().has_ended) {
                let state = state.clone();
                thread::spawn(move || serve(client, &state));
            }
        });
        model
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn ctl(&self, admin: SocketAddr, arguments: &[&str], input: &str) -> Ctl {
        let endpoint = format!("http://{}", self.address);
        let variables =
            [("AWS_ACCESS_KEY_ID", "tests"), ("AWS_SECRET_ACCESS_KEY", "hidden"), ("AWS_ENDPOINT_URL", &endpoint)];
        Ctl::start(admin, arguments, &variables, input)
    }

    pub(crate) fn has_a_part(&self) -> bool {
        self.state().uploads.values().any(|(_, parts)| !parts.is_empty())
    }
}

impl Drop for S3Model {
    fn drop(&mut self) {
        if let Ok(mut state) = self.state.lock() {
            (state.has_ended, state.holds_parts) = (true, false);
        }
        let _ = TcpStream::connect(self.address);
    }
}

fn serve(client: TcpStream, state: &Mutex<State>) -> Option<()> {
    let (head, body) = read_request(&client)?;
    let header = |start: &str| head.iter().find_map(|line| line.strip_prefix(start));
    let (method, target) = head.first()?.strip_suffix(" HTTP/1.1")?.split_once(" /bucket")?;
    let target = target.trim_start_matches('/').replace("%2F", "/");
    let (status, body) = state.lock().unwrap().answer(method, &target, header("range: bytes="), body)?;
    while method == "PUT" && state.lock().unwrap().holds_parts {
        thread::sleep(Duration::from_millis(20));
    }
    respond(client, &format!("{status}\r\netag: \"e\"\r\nlast-modified: Thu, 01 Jan 2026 00:00:00 GMT"), body);
    Some(())
}

impl State {
    fn answer(&mut self, method: &str, target: &str, range: Option<&str>, body: Vec<u8>) -> Option<Answer> {
        let (key, query) = target.split_once('?').unwrap_or((target, ""));
        let query: BTreeMap<_, _> = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, ""))).collect();
        let missing =
            |code: &str| Some(("404 Not Found".to_owned(), format!("<Error><Code>{code}</Code></Error>").into()));
        let mut xml = String::new();
        match (method, query.get("uploadId").copied()) {
            (_, Some(id)) if !self.uploads.contains_key(id) => return missing("NoSuchUpload"),
            ("POST", None) => {
                self.created += 1;
                self.uploads.insert(self.created.to_string(), (key.to_owned(), BTreeMap::new()));
                xml = format!("<UploadId>{}</UploadId>", self.created);
            }
            ("PUT", Some(id)) => drop(self.uploads.get_mut(id)?.1.insert(query["partNumber"].parse().ok()?, body)),
            ("POST", Some(id)) => {
                let parts: Vec<_> = self.uploads.remove(id)?.1.into_values().collect();
                self.objects.insert(key.to_owned(), parts.concat());
                xml += (!self.loses_completions).then_some("<ETag>e</ETag>")?;
            }
            ("DELETE", Some(id)) => drop(self.uploads.remove(id)),
            ("DELETE", None) => drop(self.objects.remove(key)),
            _ if query.contains_key("uploads") => {
                for (id, (key, _)) in &self.uploads {
                    xml += &format!("<Upload><Key>{key}</Key><UploadId>{id}</UploadId></Upload>");
                }
            }
            _ if key.is_empty() => xml = self.page(&query),
            _ => {
                let Some(object) = self.objects.get(key) else { return missing("NoSuchKey") };
                let (first, last) = range?.split_once('-')?;
                let (first, last) = (first.parse::<usize>().ok()?, (object.len() - 1).min(last.parse().ok()?));
                let status = format!("206 Partial Content\r\ncontent-range: bytes {first}-{last}/{}", object.len());
                return Some((status, object.get(first..=last)?.to_vec()));
            }
        }
        Some(("200 OK".to_owned(), format!("<Result>{xml}</Result>").into()))
    }

    fn page(&self, query: &BTreeMap<&str, &str>) -> String {
        let [prefix, from] = ["prefix", "continuation-token"].map(|name| query.get(name).copied().unwrap_or_default());
        let mut objects = self.objects.iter().filter(|(key, _)| key.starts_with(prefix) && key.as_str() >= from);
        let (mut xml, time) = (String::new(), "<LastModified>2026-01-01T00:00:00Z</LastModified>");
        for (key, bytes) in objects.by_ref().take(2) {
            xml += &format!("<Contents><Key>{key}</Key><Size>{}</Size>{time}</Contents>", bytes.len());
        }
        xml.extend(objects.next().map(|(key, _)| format!("<NextContinuationToken>{key}</NextContinuationToken>")));
        xml
    }
}
