//! A broker with message queues, its admin API, and members of groups.

use mqtt_test_support::client::Message;
use serde_json::Value;

use super::*;

/// A broker with two workers and four shards.
pub(crate) struct Scene {
    pub broker: Broker,
    pub address: SocketAddr,
}

impl Scene {
    pub(crate) fn start() -> Scene {
        Scene::configured("")
    }

    /// With further lines in its configuration.
    pub(crate) fn configured(lines: &str) -> Scene {
        Scene::start_in(tempfile::tempdir().unwrap(), lines)
    }

    pub(crate) fn restart(self) -> Scene {
        Scene::start_in(self.broker.kill(), "")
    }

    fn start_in(folder: tempfile::TempDir, lines: &str) -> Scene {
        let address = free_address();
        let config = format!(
            "{lines}\nnode: {{ workers: 2 }}\nreplication: {{ shards: 4 }}\ndata_dir: FOLDER/data\nlisteners: [{{ url: \"mqtt://{address}\" }}]"
        );
        Scene { broker: Broker::start(folder, &config), address }
    }

    pub(crate) fn connect(&self, connect: &Connect) -> Client {
        connected(self.address, connect).0
    }

    /// A member of a group for `jobs/#` whose session ends with its connection.
    pub(crate) fn member(&self, group: &str, client_id: &str) -> Client {
        member(self.address, &Connect::clean(V5, client_id), group)
    }

    /// Publishes at QoS 1; returns the reason code.
    pub(crate) fn publish(&self, topic: &str, payload: &str) -> u8 {
        let mut client = self.connect(&Connect::clean(V5, "publisher"));
        let id = client.publish(1, topic, payload);
        client.answered(PUBACK, id)
    }

    /// All that a command of `ctl` prints.
    #[track_caller]
    pub(crate) fn ctl(&self, line: &str) -> String {
        let ran = self.broker.ctl(line.split(' ')).output().unwrap();
        let said = String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap();
        assert!(ran.status.success(), "{line}: {said}");
        said
    }

    /// Retains the status of a bridge.
    pub(crate) fn report(&self, name: &str, status: &Value) {
        let message =
            serde_json::json!({ "topic": format!("$bridges/{name}"), "payload": status.to_string(), "retain": true });
        assert_eq!(self.broker.call("POST /api/v1/publish", &message.to_string()).0, 200);
    }

    /// Publishes each to `jobs/a`, where it must be stored.
    #[track_caller]
    pub(crate) fn store(&self, payloads: &[&str]) {
        for payload in payloads {
            assert_eq!(self.publish("jobs/a", payload), 0, "{payload}");
        }
    }
}

pub(crate) fn member(address: SocketAddr, connect: &Connect, group: &str) -> Client {
    let (mut client, _) = connected(address, connect);
    assert_eq!(client.subscribe(&format!("$share/{group}/jobs/#"), 1), 1);
    client
}

/// Receives and acknowledges exactly these messages.
#[track_caller]
pub(crate) fn gets_only(client: &mut Client, payloads: &[&str]) {
    for payload in payloads {
        client.gets(payload);
    }
    client.nothing();
}

/// Receives and acknowledges so many messages.
pub(crate) fn take(client: &mut Client, count: usize) -> Vec<Message> {
    let take_one = |_| {
        let message = client.message();
        if message.qos() > 0 {
            client.send(&answer(PUBACK, message.id));
        }
        message
    };
    (0..count).map(take_one).collect()
}

pub(crate) fn text_of(message: &Message) -> String {
    String::from_utf8(message.payload.clone()).unwrap()
}

/// The status and the body of a request below `/api/v1/message-queues`.
pub(crate) fn call(broker: &Broker, method: &str, path: &str, body: &str) -> (u16, Value) {
    broker.call(&format!("{method} /api/v1/message-queues/{path}"), body)
}

/// The body of a request that must succeed.
#[track_caller]
pub(crate) fn succeeds(broker: &Broker, method: &str, path: &str, body: &str) -> Value {
    let (status, answer) = call(broker, method, path, body);
    assert!((200..300).contains(&status), "{method} {path}: {status} {answer}");
    answer
}

#[track_caller]
pub(crate) fn declare(broker: &Broker, name: &str, declaration: Value) {
    succeeds(broker, "PUT", name, &declaration.to_string());
    until_figure(broker, name, "/ready", true);
}

/// Waits until a queue has this value at a JSON pointer.
#[track_caller]
pub(crate) fn until_figure(broker: &Broker, name: &str, pointer: &str, wanted: impl Into<Value>) {
    let (wanted, deadline) = (wanted.into(), Instant::now() + PATIENCE);
    loop {
        let (_, queue) = call(broker, "GET", name, "");
        if queue.pointer(pointer) == Some(&wanted) {
            return;
        }
        assert!(Instant::now() < deadline, "{pointer} is not {wanted} in {queue}");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

/// One field of all messages that a queue shows for this query, page by page.
#[track_caller]
pub(crate) fn peek(broker: &Broker, name: &str, query: &str, field: &str) -> Vec<String> {
    let (mut fields, mut page) = (Vec::new(), succeeds(broker, "GET", &format!("{name}/messages?limit=3&{query}"), ""));
    while let Some(messages) = page["messages"].as_array().filter(|messages| !messages.is_empty()) {
        fields.extend(messages.iter().map(|message| message[field].as_str().unwrap().to_owned()));
        let group = if query.starts_with("group=") { query } else { "" };
        let next = format!("{name}/messages?limit=3&after={}&{group}", page["next"].as_str().unwrap());
        page = succeeds(broker, "GET", &next, "");
    }
    fields
}
