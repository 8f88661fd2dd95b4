//! What the answer to a request means for its messages. Pure.

use std::time::Duration;

use bytes::Bytes;
use chrono::DateTime;
use hyper::Response;
use hyper::header::{CONTENT_TYPE, RETRY_AFTER};
use serde::Deserialize;

use super::influxdb;
use crate::delivery::{Answer, Outcome};
use crate::evidence::{Cause, Refusal};
use crate::limits::{HTTP_ANSWER_BYTES_MAX, HTTP_RETRY_AFTER_MAX};

/// What InfluxDB 3 answers when it has refused some lines of a request.
#[derive(Deserialize)]
struct PartialWrite {
    data: Vec<RefusedLine>,
}

#[derive(Deserialize)]
struct RefusedLine {
    /// From 1.
    line_number: usize,
    error_message: String,
}

/// The meaning of an answer that is no success. `lines` has the number of lines of each message of the request.
pub(super) fn meaning(response: &Response<Bytes>, lines: &[usize], without_secrets: impl Fn(&str) -> String) -> Answer {
    let words_of = |body: &str, remedy: &str| {
        let body = without_secrets(body).split_whitespace().collect::<Vec<_>>().join(" ");
        let (body, colon) = (&body[..body.floor_char_boundary(HTTP_ANSWER_BYTES_MAX.1)], !body.is_empty());
        format!("the server answers {}{}{body}{remedy}", response.status(), if colon { ": " } else { "" })
    };
    let words = |remedy: &str| words_of(&String::from_utf8_lossy(response.body()), remedy);
    let status = response.status().as_u16();
    let refused = |cause, remedy| Answer::Refused(Refusal { cause, words: words(remedy) });
    let unknown = |remedy| refused(Cause::Unknown(status.to_string()), remedy);
    match status {
        _ if influxdb::reports_outage(response.body()) => Answer::Unavailable(words("")),
        303 => Answer::Unavailable(words(
            "; a login page answers so too, so check the credentials. If this means success, write `successStatuses: [303]` in to.http",
        )),
        300..=399 => {
            Answer::Unavailable(words("; redirects are not followed, so write the final address in to.http.url"))
        }
        401 | 407 => Answer::Unavailable(words("; check the credentials of to.http")),
        400 | 422 if let Some(outcomes) = of_lines(response.body(), lines, |reason| words_of(reason, "")) => {
            Answer::Each(outcomes)
        }
        413 => refused(Cause::Content, ""),
        // The URL and the headers may be made of a message.
        400 | 414 | 422 | 431 => refused(Cause::LikelyContent, ""),
        _ if response.headers().contains_key(RETRY_AFTER) => Answer::Unavailable(words("")),
        408 | 423 | 425 | 429 | 502..=504 | 507 | 511 => Answer::Unavailable(words("")),
        409 => Answer::Conflict(words("")),
        403 => unknown("; check the credentials of to.http"),
        404 | 405 | 410 => unknown("; check to.http.url and to.http.method"),
        415 => unknown("; check to.http.format, or set Content-Type in to.http.headers"),
        _ => unknown(""),
    }
}

/// Why a success is none for line protocol, whose servers answer no write with a page.
pub(super) fn of_web_page(response: &Response<Bytes>) -> Option<Answer> {
    let media_type = response.headers().get(CONTENT_TYPE)?.to_str().ok()?.split(';').next()?.trim();
    // A proxy may give its default type to an answer without content.
    (media_type.eq_ignore_ascii_case("text/html") && response.status() != 204).then(|| {
        Answer::Unavailable(format!(
            "the server answers {} with a web page, as a login page does; check to.http.url and the credentials",
            response.status()
        ))
    })
}

/// The messages whose lines an answer names are refused. The list may be incomplete, so the others are sent again.
fn of_lines(body: &[u8], lines: &[usize], words: impl Fn(&str) -> String) -> Option<Vec<Option<Outcome>>> {
    let PartialWrite { data } =
        serde_json::from_slice(body).ok().filter(|write: &PartialWrite| !write.data.is_empty())?;
    let ends = Vec::from_iter(lines.iter().scan(0, |end, count| {
        *end += count;
        Some(*end)
    }));
    let mut outcomes = vec![None; lines.len()];
    for RefusedLine { line_number, error_message } in data {
        let refusal = Refusal { cause: Cause::LikelyContent, words: words(&error_message) };
        *outcomes.get_mut(ends.partition_point(|end| *end < line_number))? = Some(Outcome::Refused(refusal.into()));
    }
    Some(outcomes)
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
    fn the_lines_that_an_answer_names_are_those_of_their_messages() {
        let body = r#"{"error": "partial write", "data": [{"line_number": 3, "error_message": "wrong type"}]}"#;
        for status in [400, 422] {
            let response = Response::builder().status(status).body(body.into()).unwrap();
            let words = format!("the server answers {}: wrong type", response.status());
            let refused = Some(Outcome::Refused(Refusal { cause: Cause::LikelyContent, words }.into()));
            assert_eq!(meaning(&response, &[1, 2, 1], str::to_owned), Answer::Each(vec![None, refused, None]));
            assert!(matches!(meaning(&response, &[1, 1], str::to_owned), Answer::Refused(_)));
        }
    }

    #[test]
    fn an_outage_of_influxdb_3_is_one_with_any_status_and_no_payload_passes_for_it() {
        for (body, is_outage) in [
            (r#"{"code":"invalid","message":"write buffer error: error from wal: wal is shutdown"}"#, true),
            (r#"{"error":"write buffer error: cannot write to a read-only server"}"#, true),
            ("error from wal: object store error", true),
            (r#"{"error":"unable to parse 'a text=\"write buffer error: error from wal\"'"}"#, false),
            (r#"{"message":"write buffer error: parsing for line protocol failed"}"#, false),
        ] {
            for status in [400, 404, 422, 500] {
                let answer =
                    meaning(&Response::builder().status(status).body(body.into()).unwrap(), &[1], str::to_owned);
                assert_eq!(matches!(answer, Answer::Unavailable(_)), is_outage, "{status} {body}");
            }
        }
    }

    #[test]
    fn an_outage_rejects_nothing_and_few_statuses_blame_the_content() {
        let with = |is_wanted: fn(&Answer) -> bool| {
            let response = |status: u16| Response::builder().status(status).body(Bytes::new()).unwrap();
            Vec::from_iter((400..600).filter(|status| is_wanted(&meaning(&response(*status), &[1], str::to_owned))))
        };
        assert_eq!(
            with(|answer| matches!(answer, Answer::Unavailable(_))),
            [401, 407, 408, 423, 425, 429, 502, 503, 504, 507, 511]
        );
        let is_of_content = |answer: &Answer| {
            matches!(answer, Answer::Refused(Refusal { cause: Cause::Content | Cause::LikelyContent, .. }))
        };
        assert_eq!(with(is_of_content), [400, 413, 414, 422, 431]);
        let busy = Response::builder().status(409).header(RETRY_AFTER, "1").body("a\r\n é".repeat(999).into()).unwrap();
        let Answer::Unavailable(words) = meaning(&busy, &[1], str::to_owned) else { panic!("it rejects") };
        assert!(words.starts_with("the server answers 409 Conflict: a éa é") && words.len() < 450, "{words}");
    }

    #[test]
    fn a_web_page_is_no_delivery_of_lines() {
        for (status, media_type, waits) in
            [(200, "Text/HTML; charset=utf-8", true), (200, "application/json", false), (204, "text/html", false)]
        {
            let response = Response::builder().status(status).header(CONTENT_TYPE, media_type).body(Bytes::new());
            assert_eq!(of_web_page(&response.unwrap()).is_some(), waits, "{status} {media_type}");
        }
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
