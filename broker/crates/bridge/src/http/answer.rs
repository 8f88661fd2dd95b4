//! What the answer to a request means for its messages. Pure.

use std::time::Duration;

use bytes::Bytes;
use chrono::DateTime;
use hyper::Response;
use hyper::header::RETRY_AFTER;

use crate::limits::{HTTP_ANSWER_BYTES_MAX, HTTP_RETRY_AFTER_MAX};

/// The texts are for people, and have no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Accepted,
    /// The content is at fault, unless the server says this to everything. A part of it may have been written.
    Refused(String),
    /// The content is at fault.
    TooLarge(String),
    /// The content collides with what the server has, or a request with the same Idempotency-Key is still being processed.
    Conflict(String),
    /// The server or the configuration is at fault.
    Unavailable(String),
    /// There is none, so the server may have got the request.
    Missing(String),
}

impl Answer {
    pub(super) fn of(response: &Response<Bytes>, without_secrets: impl Fn(&str) -> String) -> Answer {
        let words = |remedy: &str| {
            let body = without_secrets(&String::from_utf8_lossy(response.body()));
            let body = body.split_whitespace().collect::<Vec<_>>().join(" ");
            let (body, colon) = (&body[..body.floor_char_boundary(HTTP_ANSWER_BYTES_MAX.1)], !body.is_empty());
            format!("the server answers {}{}{body}{remedy}", response.status(), if colon { ": " } else { "" })
        };
        match response.status().as_u16() {
            200..=299 => Answer::Accepted,
            300..=399 => {
                Answer::Unavailable(words("; redirects are not followed, so write the final address in to.http.url"))
            }
            401 | 403 => Answer::Unavailable(words("; check the credentials of to.http")),
            404 | 405 | 410 => Answer::Unavailable(words("; check to.http.url and to.http.method")),
            415 => Answer::Unavailable(words("; check to.http.format, or set Content-Type in to.http.headers")),
            409 if !response.headers().contains_key(RETRY_AFTER) => Answer::Conflict(words("")),
            413 => Answer::TooLarge(words("")),
            // The URL and the headers may be made of a message.
            400 | 414 | 422 | 431 => Answer::Refused(words("")),
            _ => Answer::Unavailable(words("")),
        }
    }
}

/// The pause that Retry-After asks for, in seconds or as a date.
pub(super) fn pause(response: &Response<Bytes>, now_ms: u64) -> Option<Duration> {
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
    let pause = match text.parse::<f64>() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds.clamp(0.0, f64::from(u32::MAX))).ok()?,
        Err(_) => {
            let end_ms = u64::try_from(DateTime::parse_from_rfc2822(text).ok()?.timestamp_millis()).ok()?;
            Duration::from_millis(end_ms.saturating_sub(now_ms))
        }
    };
    Some(pause.min(HTTP_RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_of_the_content_can_reject() {
        let rejects = |status: &u16| {
            let response = Response::builder().status(*status).body(Bytes::new()).unwrap();
            !matches!(Answer::of(&response, str::to_owned), Answer::Accepted | Answer::Unavailable(_))
        };
        assert_eq!((100..600).filter(rejects).collect::<Vec<_>>(), [400, 409, 413, 414, 422, 431]);
        let busy = Response::builder().status(409).header(RETRY_AFTER, "1").body("a\r\n é".repeat(999).into()).unwrap();
        let Answer::Unavailable(words) = Answer::of(&busy, str::to_owned) else { panic!("it rejects") };
        assert!(words.starts_with("the server answers 409 Conflict: a éa é") && words.len() < 450, "{words}");
    }

    #[test]
    fn a_pause_is_read_in_both_forms_and_is_bounded() {
        for (text, seconds) in [
            ("7", Some(7)),
            ("86400", Some(300)),
            ("1e99", Some(300)),
            ("-1", Some(0)),
            ("Fri, 02 Jan 2026 12:01:00 GMT", Some(60)),
            ("Fri, 02 Jan 2026 11:00:00 GMT", Some(0)),
            ("NaN", None),
            ("soon", None),
        ] {
            let response = Response::builder().header(RETRY_AFTER, text).body(Bytes::new()).unwrap();
            assert_eq!(pause(&response, 1_767_355_200_000), seconds.map(Duration::from_secs), "{text}");
        }
    }
}
