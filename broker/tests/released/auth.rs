//! Logins through the released policy, which need no runtime.

use std::sync::Arc;
use std::time::{Duration, Instant};

use mqtt_broker::auth::{
    Acl, Answer, AskLogin, AuthHandle, AuthResult, Claim, Client, Issuer, KeySet, Login, LoginServer, PasswordChecker,
    Passwords, Policy, Question, Verdict, hash_password, login_server,
};
use mqtt_broker::cli::Run;
use mqtt_broker::config::Config;
use mqtt_test_support::token::{TokenKey, key_set};
use serde_json::json;
use tokio::sync::watch;

fn config() -> Config {
    let text = "auth: {http: {url: 'http://127.0.0.1:1'}, jwt: [{issuer: i, audience: [a], jwks_file: keys}]}";
    Config::check(&Run::default(), text).unwrap()
}

fn passwords(user: &str) -> Arc<Passwords> {
    Arc::new(Passwords::parse(&hash_password(user, b"secret", false).unwrap()).unwrap())
}

#[allow(clippy::disallowed_methods, reason = "the threads that check passwords live in real time")]
fn log_in(policy: Policy, password: &str) -> Verdict {
    let mut auth = AuthHandle::new(watch::channel(Arc::new(policy)).1, Arc::new(PasswordChecker::start(1).unwrap()));
    let claim = Claim {
        certified: None,
        anonymous: false,
        address: None,
        method: None,
        client_id: "door",
        user: Some("ann"),
        password: password.as_bytes(),
        bytes: 0,
    };
    let (policy, began) = (auth.policy(), Instant::now());
    let AuthResult::Pending { mut answer, .. } = auth.begin(&policy, claim, began.into()) else { panic!("no check") };
    while answer.is_empty() && began.elapsed() < Duration::from_secs(60) {
        std::thread::sleep(Duration::from_millis(5));
    }
    answer.try_recv().unwrap()
}

#[test]
fn a_password_is_checked() {
    let users = Arc::new(passwords("bob").with_devices(Some(passwords("ann"))));
    assert!(users.devices().unwrap().proofs_of("ann").verify(b"secret"));
    let policy = || Policy { passwords: Some(users.clone()), ..Policy::default() };
    assert!(matches!(log_in(policy(), "secret"), Verdict::Right));
    assert!(matches!(log_in(policy(), "other"), Verdict::Wrong(_)));
}

#[test]
fn a_token_is_checked_by_the_settings_in_the_field_of_its_issuer() {
    let (key, mut issuer) = (TokenKey::new("one"), Issuer::new(config().jwt.remove(0)));
    issuer.set_keys(Arc::new(KeySet::parse(key_set(&[&key]).as_bytes()).unwrap()));
    issuer.settings.user_prefix = "acme:".into();
    let issuer = Arc::new(issuer);
    let policy = || Policy { issuers: [issuer.clone()].into(), ..Policy::default() };
    let token = key.sign(&json!({"iss": "i", "aud": "a", "sub": "bob", "exp": u32::MAX}));
    let Verdict::Login(login) = log_in(policy(), &token) else { panic!("refused") };
    assert_eq!(&*login.user, "acme:bob");
    assert!(policy().accepts(&login) && !Policy::default().accepts(&login));
}

#[test]
fn a_login_server_of_the_program_decides() {
    struct Own;
    impl AskLogin for Own {
        fn ask(&self, question: Question, answer: Answer) {
            let user = format!("{} {}", question.client_id, question.password.escape_ascii()).into();
            answer(Verdict::Login(Box::new(Login { user, valid_for: Duration::MAX, granted: None, issuer: None })));
        }

        fn reload(&self) -> anyhow::Result<()> {
            Ok(())
        }
    }
    let ask = |server| log_in(Policy { server: Some(server), ..Policy::default() }, "word");
    let settings = config().login_server.unwrap();
    assert!(matches!(ask(login_server::connect(settings.clone()).unwrap()), Verdict::Unavailable));
    let verdict = ask(Arc::new(LoginServer { settings, asker: Box::new(Own) }));
    assert!(matches!(&verdict, Verdict::Login(login) if &*login.user == "door word"), "{verdict:?}");
}

#[test]
fn a_handle_follows_its_policy_at_once_and_lets_go_of_it() {
    let (sender, receiver) = watch::channel(Arc::default());
    let mut auth = AuthHandle::new(receiver, Arc::new(PasswordChecker::idle()));
    for (user, is_removed) in [("bob", true), ("ann", false)] {
        let acl = Some(Arc::new(Acl::parse("pattern a").unwrap()));
        sender.send_replace(Arc::new(Policy { passwords: Some(passwords(user)), acl, ..Policy::default() }));
        assert_eq!((auth.has_changed(), auth.is_removed("ann")), (true, is_removed));
        let client = Client { user: Some(user), client_id: "c", granted: None };
        assert_eq!(["a", "b"].map(|topic| auth.policy().may_publish(client, topic)), [true, false]);
    }
    drop(auth);
    assert!(sender.is_closed());
}
