use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::LocalBoxFuture;
use tokio::task::LocalSet;
use tokio::time::sleep;

use super::*;
use crate::limits::{SOURCE_FAILURE_SHOWN, SOURCE_PROBE_INTERVAL_IN_OUTAGE};
use crate::sources::gate::{Answered, Failure};
use crate::sources::{Gate, Options, Role, Source, SourceSettings, ask_on_this_thread};
use crate::{Checked, Login, Verdict};

const HOUR: Duration = Duration::from_secs(3600);

/// It takes connections, and answers each login with one status.
#[derive(Default)]
struct Server {
    status: AtomicU16,
    requests: AtomicUsize,
}

struct Remote(Arc<Server>);

impl Source for Remote {
    fn role(&self) -> Role {
        Role { logins: true, topics: false, is_remote: true }
    }

    fn log_in<'a>(&'a self, attempt: &'a Attempt, gate: &'a Gate) -> LocalBoxFuture<'a, LoginReply> {
        Box::pin(async move {
            let send = async || {
                self.0.requests.fetch_add(1, Ordering::Relaxed);
                match self.0.status.load(Ordering::Relaxed) {
                    200 => Ok(LoginReply::Accepted(Box::new(Login::of_user("ann".into())))),
                    403 => Ok(LoginReply::Denied("")),
                    status => Err(Failure::Outage(anyhow!("the answer is {status}"))),
                }
            };
            attempt.ask(gate, &[], send).await.map_or(LoginReply::Unavailable, Answered::into_reply)
        })
    }
}

struct Stage {
    server: Arc<Server>,
    sources: Sources,
}

impl Stage {
    /// The source caches logins, and applies them during an outage.
    fn new() -> Stage {
        ask_on_this_thread();
        let options =
            Options { timeout: HOUR, requests_max: 4, login_cache: HOUR, stale_age_max: HOUR, ..Options::default() };
        let settings = SourceSettings { name: "backend".into(), options, ..SourceSettings::of_password_file(true) };
        let server = Arc::new(Server::default());
        let entry = Entry::new(settings, Box::new(Remote(server.clone())));
        let sources = Sources { entries: Arc::from([entry]), ..Sources::default() };
        sources.start_probing();
        Stage { server, sources }
    }

    /// A client logs in, and a while later the server has this status.
    async fn after_a_login(status: u16) -> Stage {
        let stage = Stage::new();
        stage.answer(200);
        let (subject, purpose) =
            (Arc::new(Subject::new(Some("ann"), "id", None)), Purpose::Password(Proofs::default()));
        let checked = stage.sources.log_in(&PasswordChecker::inline(), subject, b"right", purpose, 0);
        let Checked::Wait(verdict) = checked else { panic!("{checked:?}") };
        assert!(matches!(verdict.await, Ok(Verdict::Login(_))));
        stage.answer(status);
        sleep(SOURCE_FAILURE_SHOWN).await;
        assert_eq!(stage.requests(), 1, "nothing is repeated unasked");
        stage
    }

    fn answer(&self, status: u16) {
        self.server.status.store(status, Ordering::Relaxed);
    }

    fn requests(&self) -> usize {
        self.server.requests.load(Ordering::Relaxed)
    }

    fn has_outage(&self) -> bool {
        self.sources.entries[0].status().outage.is_some()
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_that_no_client_meets_is_found_past_the_cache_and_followed_to_its_end() {
    let test = async {
        let stage = Stage::after_a_login(503).await;
        assert!(!stage.has_outage());
        for _ in 0..3 {
            assert_eq!(stage.sources.repeat_logins().await, ["backend"]);
        }
        assert_eq!(stage.requests(), 2);
        sleep(2 * SOURCE_FAILURE_SHOWN).await;
        assert!(stage.has_outage());
        assert!(!stage.sources.entries[0].is_down(), "later sources still wait for its answer");

        stage.answer(200);
        sleep(2 * SOURCE_PROBE_INTERVAL_IN_OUTAGE).await;
        assert!(!stage.has_outage());
        let requests = stage.requests();
        sleep(SOURCE_FAILURE_SHOWN).await;
        assert_eq!(stage.requests(), requests);
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test(start_paused = true)]
async fn an_accepted_login_is_repeated_after_a_pause_and_a_refused_one_never_again() {
    let test = async {
        for (status, repetitions) in [(200, 3), (403, 1)] {
            let stage = Stage::after_a_login(status).await;
            for _ in 0..3 {
                assert!(stage.sources.repeat_logins().await.is_empty());
                assert!(stage.sources.repeat_logins().await.is_empty());
                sleep(2 * SOURCE_REPETITION_PAUSE).await;
            }
            assert_eq!((stage.requests(), stage.has_outage()), (1 + repetitions, false), "{status}");
        }
    };
    LocalSet::new().run_until(test).await;
}

#[tokio::test(start_paused = true)]
async fn no_login_is_made_up() {
    let test = async {
        let stage = Stage::new();
        assert!(stage.sources.repeat_logins().await.is_empty());
        assert_eq!(stage.requests(), 0);
    };
    LocalSet::new().run_until(test).await;
}
