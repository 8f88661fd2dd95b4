//! Passwords outlive a restart of the operator, the deletion of their broker and a restore.

use aws_lc_rs::pbkdf2;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures_util::StreamExt;
use http::Method;
use k8s_openapi::ByteString;

use super::*;

const USERS: &str = "/apis/mqttbroker.dev/v1alpha1/namespaces/ns/mqttusers";
const SECRETS: &str = "/api/v1/namespaces/ns/secrets";
const DEADLINE: Duration = Duration::from_secs(120);

impl Stage {
    fn add_user(&mut self, name: &str, spec: &str) {
        let mut user = json!(*user(name, spec));
        user["metadata"]["uid"].take();
        self.server.insert(&format!("{USERS}/{name}"), user);
        self.writers.sync(&self.server);
    }

    /// Writes the Secret `chosen`.
    fn choose(&self, passwords: &[(&str, &str)]) {
        let mut secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "chosen", "namespace": "ns"}});
        for (key, password) in passwords {
            secret["data"][key] = json!(ByteString(password.as_bytes().to_vec()));
        }
        self.server.insert(&format!("{SECRETS}/chosen"), secret);
    }

    fn secret(&self, name: &str) -> Value {
        self.server.get(&format!("{SECRETS}/{name}")).unwrap_or_default()
    }

    fn text(&self, secret: &str, key: &str) -> String {
        String::from_utf8(STANDARD.decode(self.secret(secret)["data"][key].as_str().unwrap()).unwrap()).unwrap()
    }

    /// The hash that the brokers have for a user.
    fn hash(&self, user: &str) -> Option<String> {
        let file = self.text("mqtt-users", "passwords");
        file.lines().find_map(|line| line.strip_prefix(user)?.strip_prefix(':')).map(str::to_owned)
    }

    /// Changes the end of a stored hash, by which it differs from one that is computed again.
    fn mark_hash(&mut self, user: &str) -> String {
        let hash = self.hash(user).unwrap();
        let marked = format!("{}marked", &hash[..hash.len() - 6]);
        let file = STANDARD.encode(self.text("mqtt-users", "passwords").replace(&hash, &marked));
        self.server.change(&format!("{SECRETS}/mqtt-users"), |secret| secret["data"]["passwords"] = json!(file));
        self.writers.sync(&self.server);
        marked
    }

    fn reason(&self, user: &str) -> Value {
        self.server.get(&format!("{USERS}/{user}")).unwrap()["status"]["conditions"][0]["reason"].clone()
    }

    /// Reconciles each time that a password was read or hashed, until the check passes.
    async fn follow(&mut self, check: impl Fn(&Self) -> bool) {
        let mut changes = Box::pin(self.context.hashes.changes());
        self.reconcile().await.unwrap();
        while !check(self) {
            tokio::time::timeout(DEADLINE, changes.next()).await.expect("no reconcile is asked for");
            self.reconcile().await.unwrap();
        }
    }

    /// As a restart of the operator does, as far as passwords go.
    fn forget_hashes(&self) {
        self.context.hashes.forget(&Names { broker: "mqtt".to_owned(), namespace: "ns".to_owned() });
    }

    /// Replaces the resource with one that has another uid and no status.
    fn make_again(&mut self, metadata: Value) {
        let mut resource = json!(*self.broker);
        resource["status"].take();
        resource["metadata"] = metadata;
        resource["metadata"]["uid"] = json!("uid-again");
        (resource["metadata"]["name"], resource["metadata"]["namespace"]) = (json!("mqtt"), json!("ns"));
        self.server.remove(RESOURCE);
        self.server.insert(RESOURCE, resource.clone());
        self.broker = Arc::new(serde_json::from_value(resource).unwrap());
        self.forget_hashes();
        self.writers.sync(&self.server);
    }

    /// Deletes all objects; returns them as a restore brings them back.
    fn back_up(&mut self) -> Vec<(String, Value)> {
        let paths = self.server.paths().into_iter().filter(|path| path != RESOURCE);
        let mut backup: Vec<_> = paths.map(|path| (path.clone(), self.server.get(&path).unwrap())).collect();
        for (_, object) in &mut backup {
            object["metadata"]["uid"].take();
            object["metadata"]["ownerReferences"].take();
            object["status"].take();
        }
        self.server.clear();
        backup
    }

    fn restore(&mut self, backup: &[(String, Value)], is_due: impl Fn(&str) -> bool) {
        for (path, object) in backup.iter().filter(|(path, _)| is_due(path) && self.server.get(path).is_none()) {
            self.server.insert(path, object.clone());
        }
        self.writers.sync(&self.server);
    }
}

fn chosen(key: &str) -> String {
    format!("{{password: {{secretName: chosen, key: {key}}}}}")
}

fn verifies(hash: &str, password: &str) -> bool {
    let ["", "7", rounds, salt, hash] = hash.split('$').collect::<Vec<_>>()[..] else { panic!("{hash}") };
    let (salt, hash) = (STANDARD.decode(salt).unwrap(), STANDARD.decode(hash).unwrap());
    pbkdf2::verify(pbkdf2::PBKDF2_HMAC_SHA512, rounds.parse().unwrap(), &salt, password.as_bytes(), &hash).is_ok()
}

#[tokio::test]
async fn a_given_hash_reaches_the_brokers_as_it_is_and_nothing_else_does() {
    // Of `mosquitto_passwd -b FILE ann secret`.
    const HASH: &str = "$7$101$yDKYq39lJfQylLTx$kJ5vw9Rw0rXXtZVCOTG/EoCkHEdvDb6wTujwiLMmcmbwq0WAQUPh0sYy476ImCLhIJyu4fJ5ELRnv2Wex0D7uQ==";
    let given =
        |key: &str| format!("{{username: {key}@Home, password: {{secretName: chosen, key: {key}, hashed: true}}}}");
    let mut stage = Stage::settled().await;
    stage.choose(&[("ann", HASH), ("bob", "secret")]);
    stage.add_user("ann", &given("ann"));
    stage.add_user("bob", &given("bob"));
    stage.follow(|stage| stage.hash("ann@Home").is_some()).await;
    assert_eq!(stage.hash("ann@Home").unwrap(), HASH);
    assert!(verifies(HASH, "secret") && stage.text("mqtt-users", "acls").contains("\nuser ann@Home\n"));
    assert_eq!((stage.reason("bob"), stage.hash("bob@Home")), (json!("HashInvalid"), None));

    stage.forget_hashes();
    stage.reconcile().await.unwrap();
    assert_eq!(stage.hash("ann@Home").unwrap(), HASH, "a restart of the operator disconnects nobody");
}

#[tokio::test]
async fn a_bcrypt_hash_reaches_the_brokers_as_it_is() {
    const HASH: &str = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";
    let mut stage = Stage::settled().await;
    stage.choose(&[("ann", HASH)]);
    stage.add_user("ann", "{password: {secretName: chosen, key: ann, hashed: true}}");
    stage.follow(|stage| stage.hash("ann").is_some()).await;
    assert_eq!(stage.hash("ann").unwrap(), HASH);
}

#[tokio::test]
async fn a_chosen_password_is_read_and_hashed_once_and_its_change_costs_no_other_user_anything() {
    let mut stage = Stage::settled().await;
    stage.choose(&[("ann", "one"), ("bob", "two")]);
    stage.add_user("ann", &chosen("ann"));
    stage.reconcile().await.unwrap();
    assert_eq!((stage.reason("ann"), stage.hash("ann")), (json!("Hashing"), None), "a reconcile waits for no hash");
    stage.follow(|stage| stage.hash("ann").is_some()).await;
    let ann = stage.hash("ann").unwrap();
    assert!(ann.starts_with("$7$100000$") && verifies(&ann, "one"));

    // The watch has passed their Secret.
    stage.add_user("bob", &chosen("bob"));
    stage.add_user("eve", &chosen("eve"));
    stage.follow(|stage| stage.hash("bob").is_some()).await;
    assert_eq!(stage.reason("eve"), "PasswordMissing");
    stage.server.take_requests();
    stage.reconcile().await.unwrap();
    assert_eq!(stage.server.take_requests(), [], "neither a write nor a read at rest");

    let marked = stage.mark_hash("ann");
    stage.forget_hashes();
    let before = stage.hash("bob");
    stage.choose(&[("ann", "one"), ("bob", "three")]);
    stage.follow(|stage| stage.hash("bob").expect("bob is disconnected meanwhile") != *before.as_ref().unwrap()).await;
    assert!(verifies(&stage.hash("bob").unwrap(), "three"));
    assert_eq!(stage.hash("ann"), Some(marked));
    assert!(!stage.server.take_requests().contains(&(Method::GET, format!("{SECRETS}/chosen"))));

    stage.server.remove(&format!("{SECRETS}/chosen"));
    stage.follow(|stage| stage.hash("ann").is_none()).await;
    assert_eq!(stage.reason("ann"), "PasswordMissing");
}

#[tokio::test]
async fn the_password_of_a_deleted_user_gets_no_rights_of_a_new_one_with_its_name() {
    let mut stage = Stage::settled().await;
    stage.add_user("ann", "{}");
    stage.reconcile().await.unwrap();
    assert!(stage.hash("ann").is_some());
    stage.server.remove(&format!("{USERS}/ann"));
    stage.add_user("other", "{username: ann, password: {secretName: chosen}, allow: [{topic: '#'}]}");
    stage.reconcile().await.unwrap();
    assert_eq!(stage.hash("ann"), None);
}

#[tokio::test]
async fn a_broker_that_is_made_again_has_its_password_if_it_has_its_volumes() {
    for (policy, is_kept) in [("Retain", true), ("Delete", false)] {
        let mut stage = Stage::new(&format!("{{image: i, persistence: {{deletionPolicy: {policy}}}}}")).await;
        stage.add_user("ann", "{}");
        stage.reconcile().await.unwrap();
        let (password, hash) = (stage.text("mqtt-user", "password"), stage.hash("ann"));
        for path in stage.server.paths() {
            if stage.server.get(&path).unwrap()["metadata"]["ownerReferences"][0]["kind"] == "MqttBroker" {
                stage.server.remove(&path);
            }
        }
        stage.make_again(json!({}));
        stage.reconcile().await.unwrap();
        assert_eq!(verifies(&stage.hash("mqtt").unwrap(), &password), is_kept, "{policy}");
        assert_eq!(stage.hash("ann") == hash, is_kept, "{policy}");
    }
}

#[tokio::test]
async fn a_restore_keeps_all_passwords_and_hashes_although_users_come_after_their_broker() {
    let mut stage = Stage::settled().await;
    stage.choose(&[("bob", "two")]);
    stage.add_user("ann", "{}");
    stage.add_user("bob", &chosen("bob"));
    stage.follow(|stage| stage.hash("bob").is_some()).await;
    let passwords = |stage: &Stage| ["mqtt-user", "ann"].map(|secret| stage.text(secret, "password"));
    let (before, bob) = (passwords(&stage), Some(stage.mark_hash("bob")));

    let backup = stage.back_up();
    stage.restore(&backup, |path| !path.starts_with(USERS));
    stage.make_again(json!({}));
    stage.reconcile().await.unwrap();
    assert_eq!(stage.hash("bob"), None);
    stage.restore(&backup, |_| true);
    stage.follow(|stage| stage.hash("bob").is_some()).await;
    assert_eq!((passwords(&stage), stage.hash("bob")), (before.clone(), bob));
    assert!(verifies(&stage.hash("ann").unwrap(), &before[1]));
    let uid = stage.server.get(&format!("{USERS}/ann")).unwrap()["metadata"]["uid"].clone();
    assert_eq!(stage.secret("ann")["metadata"]["ownerReferences"][0]["uid"], uid);
}

#[tokio::test]
async fn what_velero_restores_before_its_secrets_waits_for_them_but_not_for_ever() {
    let mut stage = Stage::settled().await;
    stage.add_user("ann", "{}");
    stage.reconcile().await.unwrap();
    let passwords = |stage: &Stage| ["mqtt-user", "ann"].map(|secret| stage.text(secret, "password"));
    let before = passwords(&stage);
    let backup = stage.back_up();
    let restored = |seconds_ago: i64| {
        let created = now() - jiff::SignedDuration::from_secs(seconds_ago);
        json!({"labels": {"velero.io/restore-name": "r"}, "creationTimestamp": created.to_string()})
    };
    stage.make_again(restored(59));
    stage.restore(&backup, |path| path.starts_with(USERS));
    stage.server.change(&format!("{USERS}/ann"), |user| {
        user["metadata"].as_object_mut().unwrap().extend(restored(59).as_object().unwrap().clone());
    });
    for (comes, awaited) in
        [("nothing", "mqtt-cluster"), ("secrets/mqtt-c", "mqtt-peer-ca"), ("secrets/mqtt", "data-mqtt-0")]
    {
        stage.restore(&backup, |path| path.contains(comes));
        stage.server.take_requests();
        assert!(stage.reconcile().await.unwrap_err().to_string().ends_with(awaited), "{awaited}");
        assert_eq!(stage.server.take_writes(), ["mqttbrokers/mqtt/status"]);
    }

    // The backup has no volumes.
    stage.make_again(restored(60));
    stage.reconcile().await.unwrap();
    assert_eq!((stage.reason("ann"), stage.secret("ann")), (json!("Restoring"), Value::Null));
    stage.restore(&backup, |path| path.starts_with(SECRETS));
    stage.reconcile().await.unwrap();
    assert_eq!(passwords(&stage), before);
    assert!(verifies(&stage.hash("ann").unwrap(), &before[1]));
}

#[tokio::test]
async fn a_retained_password_has_no_owner_and_returns_with_its_user() {
    const RETAIN: &str = "{secretDeletionPolicy: Retain}";
    let mut stage = Stage::new("{image: i}").await;
    let mut passwords = Vec::new();
    for (spec, is_owned) in [(RETAIN, false), ("{}", true), (RETAIN, false)] {
        stage.add_user("ann", spec);
        stage.reconcile().await.unwrap();
        assert_eq!(stage.secret("ann")["metadata"]["ownerReferences"].is_array(), is_owned, "{spec}");
        passwords.push(stage.text("ann", "password"));
    }
    stage.server.remove(&format!("{USERS}/ann"));
    stage.writers.sync(&stage.server);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.hash("ann"), None);

    stage.add_user("ann", RETAIN);
    stage.server.take_requests();
    stage.reconcile().await.unwrap();
    assert!(stage.hash("ann").is_some() && !stage.server.take_writes().contains(&"secrets/ann".to_owned()));
    assert_eq!(passwords, vec![stage.text("ann", "password"); 3]);
}

#[tokio::test]
async fn a_user_adopts_no_secret_but_its_own() {
    let mut stage = Stage::new("{image: i, auth: {allowedNamespaces: [other]}}").await;
    stage.add_user("ann", "{}");
    stage.reconcile().await.unwrap();
    let mut own = stage.secret("ann");
    own["metadata"]["ownerReferences"].take();
    let owner = json!([{"apiVersion": "v1", "kind": "MqttUser", "name": "ann", "uid": "another"}]);
    let elsewhere = json!(STANDARD.encode("mqtt.elsewhere.svc.cluster.local"));
    // The namespace of user and Secret, a field of the Secret with its value, and whether it is adopted.
    for (namespace, field, value, is_adopted) in [
        ("ns", "/data/host", elsewhere.clone(), true),
        ("other", "/kind", json!("Secret"), true),
        ("other", "/data/host", elsewhere, false),
        ("ns", "/type", json!("Opaque"), false),
        ("ns", "/data/username", json!(STANDARD.encode("bob")), false),
        ("ns", "/metadata/labels", json!({}), false),
        ("ns", "/metadata/labels/mqttbroker.dev~1broker", json!("another"), false),
        ("ns", "/metadata/ownerReferences", owner, false),
    ] {
        let (mut secret, mut user) = (own.clone(), json!(*user("ann", "{}")));
        *secret.pointer_mut(field).unwrap() = value;
        (secret["metadata"]["namespace"], user["metadata"]["namespace"]) = (json!(namespace), json!(namespace));
        user["spec"]["brokerRef"]["namespace"] = json!("ns");
        let paths = [SECRETS, USERS].map(|kind| format!("{}/ann", kind.replace("/ns/", &format!("/{namespace}/"))));
        stage.server.insert(&paths[0], secret);
        stage.server.insert(&paths[1], user);
        stage.writers.sync(&stage.server);
        let before = stage.server.get(&paths[0]);
        stage.reconcile().await.unwrap();
        let taken = (stage.hash("ann").is_some(), stage.server.get(&paths[0]) != before);
        assert_eq!(taken, (is_adopted, is_adopted), "{field} in {namespace}");
        paths.iter().for_each(|path| stage.server.remove(path));
    }

    // The Secret of the first user has no owner either.
    let first = stage.secret("mqtt-user");
    for spec in ["{}", "{username: mqtt}"] {
        stage.add_user("mqtt-user", spec);
        stage.reconcile().await.unwrap();
        assert_eq!((stage.secret("mqtt-user"), stage.hash("mqtt-user")), (first.clone(), None), "{spec}");
    }
}

#[tokio::test]
async fn the_restored_certificate_of_a_user_is_adopted_and_not_deleted() {
    const CERTIFICATE: &str = "/apis/cert-manager.io/v1/namespaces/ns/certificates/ann";
    let tls = "{secretName: a, clientCA: {secretName: b}, userFrom: CommonName}";
    let mut stage = Stage::new(&format!("{{image: i, listeners: [{{name: a, type: mqtts, tls: {tls}}}]}}")).await;
    stage.context.caches.certificate_kind.note(true);
    stage.add_user("ann", "{certificate: {issuerRef: {name: ours}}}");
    stage.reconcile().await.unwrap();
    let backup = stage.back_up();
    stage.restore(&backup, |path| !path.starts_with(USERS));
    stage.make_again(json!({}));
    stage.reconcile().await.unwrap();
    assert!(stage.server.get(CERTIFICATE).is_some());
    stage.restore(&backup, |_| true);
    stage.reconcile().await.unwrap();
    assert_eq!(stage.reason("ann"), "NoBrokerReady");
    assert_eq!(stage.server.get(CERTIFICATE).unwrap()["metadata"]["ownerReferences"][0]["kind"], "MqttUser");
}

#[tokio::test]
async fn a_user_is_ready_only_while_its_certificate_is_issued_and_valid() {
    const CERTIFICATE: &str = "/apis/cert-manager.io/v1/namespaces/ns/certificates/ann";
    let tls = "{secretName: a, clientCA: {secretName: b}, userFrom: CommonName}";
    let mut stage = Stage::new(&format!("{{image: i, listeners: [{{name: a, type: mqtts, tls: {tls}}}]}}")).await;
    for name in ["a", "b"] {
        let data = json!({"tls.crt": "eA==", "tls.key": "eA==", "ca.crt": "eA=="});
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": "ns"}, "data": data});
        stage.server.insert(&format!("{SECRETS}/{name}"), secret);
    }
    stage.reconcile().await.unwrap();
    stage.start_brokers(3);
    stage.context.caches.certificate_kind.note(true);
    *stage.reload.lock().unwrap() = json!({"failed": []});
    stage.add_user("ann", "{certificate: {issuerRef: {name: ours}}}");
    stage.reconcile().await.unwrap();
    assert_eq!(stage.reason("ann"), "Issuing");
    for (end, reason) in [("2999-01-01T00:00:00Z", "Known"), ("2001-01-01T00:00:00Z", "CertificateExpired")] {
        let mut certificate = stage.server.get(CERTIFICATE).unwrap();
        certificate["status"] = json!({"notAfter": end});
        stage.server.insert(CERTIFICATE, certificate);
        stage.writers.sync(&stage.server);
        stage.reconcile().await.unwrap();
        assert_eq!(stage.reason("ann"), reason);
    }
}

impl Stage {
    /// Brokers that know a user as soon as it is written.
    async fn for_rotations() -> Self {
        let stage = Stage::settled().await;
        *stage.reload.lock().unwrap() = json!({"failed": []});
        stage
    }

    /// The hash of a user, and the seconds that are left of its previous password with the hash of that.
    fn hashes(&self, user: &str) -> (String, Option<(i64, String)>) {
        let line = self.hash(user).unwrap();
        match line.split(':').collect::<Vec<_>>()[..] {
            [hash, "previous", until, old] => {
                (hash.to_owned(), Some((until.parse::<i64>().unwrap() - now().as_second(), old.to_owned())))
            }
            _ => (line, None),
        }
    }

    async fn replace_generated(&mut self, user: &str) {
        self.server.remove(&format!("{SECRETS}/{user}"));
        self.writers.sync(&self.server);
        self.reconcile().await.unwrap();
    }

    async fn set_overlap(&mut self, user: &str, seconds: Value) {
        self.server
            .change(&format!("{USERS}/{user}"), |user| user["spec"]["previousPasswordSeconds"] = seconds.clone());
        self.writers.sync(&self.server);
        self.reconcile().await.unwrap();
    }

    /// Makes the previous password end in so many seconds instead of in `from`, as the passing of time does.
    async fn move_end(&mut self, from: i64, to: i64) {
        let [from, to] = [from, to].map(|seconds| format!(":{}:", now().as_second() + seconds));
        let file = STANDARD.encode(self.text("mqtt-users", "passwords").replace(&from, &to));
        self.server.change(&format!("{SECRETS}/mqtt-users"), |secret| secret["data"]["passwords"] = json!(file));
        self.writers.sync(&self.server);
        self.reconcile().await.unwrap();
    }
}

#[tokio::test]
async fn a_generated_password_stays_valid_after_its_secret_only_as_long_as_the_user_asks() {
    let mut stage = Stage::for_rotations().await;
    stage.add_user("ann", "{}");
    stage.reconcile().await.unwrap();
    stage.replace_generated("ann").await;
    let (first, previous) = stage.hashes("ann");
    assert_eq!(previous, None);

    stage.set_overlap("ann", json!(600)).await;
    stage.replace_generated("ann").await;
    let (second, previous) = stage.hashes("ann");
    assert!(verifies(&second, &stage.text("ann", "password")));
    assert_eq!(previous, Some((600, first.clone())));
    stage.forget_hashes();
    stage.move_end(600, 500).await;
    assert_eq!(stage.hashes("ann"), (second.clone(), Some((500, first.clone()))), "a restart changes nothing");
    stage.set_overlap("ann", json!(60)).await;
    assert_eq!(stage.hashes("ann").1, Some((60, first)));
    stage.move_end(60, 0).await;
    assert_eq!(stage.hashes("ann"), (second.clone(), None));

    stage.replace_generated("ann").await;
    assert_eq!(stage.hashes("ann").1, Some((60, second)));
    stage.set_overlap("ann", Value::Null).await;
    assert_eq!(stage.hashes("ann").1, None);
}

#[tokio::test]
async fn a_chosen_password_stays_valid_through_a_restart_of_the_operator() {
    let mut stage = Stage::for_rotations().await;
    stage.choose(&[("password", "one")]);
    stage.add_user("ann", "{password: {secretName: chosen}, previousPasswordSeconds: 600}");
    stage.follow(|stage| stage.reason("ann") == "Known").await;
    let (first, _) = stage.hashes("ann");
    stage.choose(&[("password", "two")]);
    stage.follow(|stage| stage.hashes("ann").0 != first).await;
    let rotated = stage.hashes("ann");
    assert!(verifies(&rotated.0, "two") && rotated.1 == Some((600, first)), "{rotated:?}");
    stage.forget_hashes();
    stage.reconcile().await.unwrap();
    assert_eq!(stage.hashes("ann"), rotated);
}

#[tokio::test]
async fn no_previous_password_is_kept_for_a_new_user() {
    let mut stage = Stage::for_rotations().await;
    stage.add_user("ann", "{previousPasswordSeconds: 600}");
    stage.reconcile().await.unwrap();
    let deleted = stage.hash("ann");
    stage.server.remove(&format!("{USERS}/ann"));
    stage.add_user("other", "{username: ann, previousPasswordSeconds: 600}");
    stage.reconcile().await.unwrap();
    assert!(stage.hash("ann") != deleted && stage.hashes("ann").1.is_none());

    stage.replace_generated("other").await;
    assert!(stage.hashes("ann").1.is_some());
}

#[tokio::test]
async fn a_part_of_a_list_that_is_missing_or_lacks_its_key_is_named() {
    let mut stage = Stage::new("{image: i, auth: {devices: {passwords: {secretNames: [chosen, gone]}}}}").await;
    for (key, is_lacking) in [("other", true), ("passwords", false)] {
        stage.choose(&[(key, "x")]);
        stage.reconcile().await.unwrap();
        let status = stage.server.get(RESOURCE).unwrap()["status"].to_string();
        assert!(status.contains("Secret gone is missing"), "{status}");
        assert_eq!(status.contains("Secret chosen has no key passwords"), is_lacking, "{status}");
    }
}
