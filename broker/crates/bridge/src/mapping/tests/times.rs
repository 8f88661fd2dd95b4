use chrono::DateTime;

use super::*;

/// `arguments` follow the text, and `stored_at` is the message's time.
fn parse(text: &str, arguments: &str, stored_at: &str) -> Result<String, String> {
    let stored_at_ms = DateTime::parse_from_rfc3339(stored_at).unwrap().timestamp_millis() as u64;
    evaluate_at(stored_at_ms, &format!("parseTime(text, {arguments})"), text).map(|json| json.replace('"', ""))
}

#[test]
fn a_repeated_time_is_the_one_nearer_to_the_message_and_a_skipped_one_has_the_earlier_offset() {
    for (zone, text, stored_at, expected) in [
        ("Europe/Berlin", "2026-10-25 02:30", "2026-10-25T00:30:02Z", "2026-10-25T00:30:00Z"),
        ("Europe/Berlin", "2026-10-25 02:30", "2026-10-25T00:59:59Z", "2026-10-25T00:30:00Z"),
        ("Europe/Berlin", "2026-10-25 02:30", "2026-10-25T01:00:00Z", "2026-10-25T01:30:00Z"),
        ("Europe/Berlin", "2026-10-25 02:30", "2026-10-25T01:29:00Z", "2026-10-25T01:30:00Z"),
        ("Australia/Lord_Howe", "2026-04-05 01:45", "2026-04-04T14:46:00Z", "2026-04-04T14:45:00Z"),
        ("Australia/Lord_Howe", "2026-04-05 01:45", "2026-04-04T15:16:00Z", "2026-04-04T15:15:00Z"),
        ("America/Havana", "2026-11-01 00:00", "2026-11-01T04:00:01Z", "2026-11-01T04:00:00Z"),
        ("America/Havana", "2026-11-01 00:00", "2026-11-01T05:00:01Z", "2026-11-01T05:00:00Z"),
        ("Europe/Berlin", "2026-03-29 02:30", "2026-03-29T00:30:00Z", "2026-03-29T01:30:00Z"),
    ] {
        let parsed = parse(text, &format!("'%F %R', '{zone}'"), stored_at);
        assert_eq!(parsed.as_deref(), Ok(expected), "{text} in {zone} at {stored_at}");
    }
}

#[test]
fn the_directives_of_strptime_are_read() {
    for (arguments, text) in [
        ("'%c'", "Wed Jul  1 13:30:00 2026"),
        ("'%x %X'", "07/01/26 13:30:00"),
        ("'%F %r'", "2026-07-01 01:30:00 PM"),
        ("'%EY-%Om-%d %R'", "2026-07-01 13:30"),
        ("'%FT%T%z'", "2026-07-01T15:30:00+02:00"),
        ("'%FT%T%z'", "2026-07-01T15:30:00+0200"),
        ("'%FT%T%z'", "2026-07-01T10:30:00-03"),
        ("'%FT%T%.f%:z', 'Asia/Tokyo'", "2026-07-01T13:30:00.000Z"),
        ("'%a, %d %b %Y %T %Z'", "Wed, 01 Jul 2026 13:30:00 GMT"),
        ("'%a %b %e %T %Z %Y'", "Wed Jul  1 15:30:00 CEST 2026"),
        ("'%F %R %Z', 'Europe/Berlin'", "2026-07-01 14:30 CET"),
        ("'%F %R %Z', 'Asia/Kolkata'", "2026-07-01 19:00 IST"),
        ("'%F %R %Z', 'Europe/Dublin'", "2026-07-01 14:30 IST"),
        ("'%F %R %Z'", "2026-07-02 00:00 +1030"),
        ("'%F %R %Z%z'", "2026-07-01 15:30 GMT+0200"),
        ("'%F %R %Q', 'Asia/Tokyo'", "2026-07-01 09:30 America/New_York"),
        ("'%FT%R%:z[%Q]'", "2026-07-01T15:30+02:00[Europe/Berlin]"),
        ("'%F %%z %R'", "2026-07-01 %z 13:30"),
        ("'%s', 'Asia/Tokyo'", "1782912600"),
    ] {
        let parsed = parse(text, arguments, "2026-01-01T00:00:00Z");
        assert_eq!(parsed.as_deref(), Ok("2026-07-01T13:30:00Z"), "{text} with {arguments}");
    }
    // The abbreviation outweighs the message's time.
    let parsed = parse("2026-10-25 02:30 CEST", "'%F %R %Z', 'Europe/Berlin'", "2026-12-01T00:00:00Z");
    assert_eq!(parsed.unwrap(), "2026-10-25T00:30:00Z");
    assert_eq!(evaluate("parseTime(text, '%s.%f')", "1782912600.25").unwrap(), r#""2026-07-01T13:30:00.250Z""#);
}

#[test]
fn a_zone_is_never_guessed() {
    for (format, zone) in [("%Z", "CST"), ("%Z", "IST"), ("%Q", "Europe/Atlantis"), ("%z", "+2500"), ("%z", "é")] {
        let error = evaluate(&format!("parseTime(text, '%F {format}')"), format!("2026-07-01 {zone}")).unwrap_err();
        assert!(error.contains(zone), "{error}");
    }
}

#[test]
fn a_format_that_can_read_no_time_is_refused_with_the_expression() {
    for format in ["yyyy-MM-dd", "2006-01-02", "", "%H:%M", "%X", "%d.%m.", "%Y-%M-%d", "%F %M", "%F %", "%F %é"] {
        let error = Expression::compile(&format!("parseTime(text, '{format}')")).err().expect(format).to_string();
        assert!(error.contains("can read no time") && error.contains("%Y-%m-%d"), "{error}");
    }
    for source in ["parseTime(text)", "text.parseTime('%F')", "parseTime(text, '%F', 'UTC', 1)"] {
        assert!(Expression::compile(source).err().expect(source).to_string().contains("write parseTime("));
    }
}

#[test]
fn the_text_and_the_getters_of_a_parsed_time_are_in_utc() {
    let source = "[parseTime(text, '%F', 'Europe/Berlin')].map(at, [string(at), at.getHours(), at.getDate('Europe/Berlin'), [at]])";
    assert_eq!(evaluate(source, "2026-07-01").unwrap(), r#"[["2026-06-30T22:00:00Z",22,1,["2026-06-30T22:00:00Z"]]]"#);
}

#[test]
fn the_half_of_the_day_changes_only_an_hour_from_1_to_12() {
    for (text, expected) in
        [("13:30 AM", "13"), ("13:30 PM", "13"), ("00:30 PM", "00"), ("01:30 pm", "13"), ("12:30 AM", "00")]
    {
        for format in ["%F %H:%M %p", "%F %R %P"] {
            let parsed = parse(&format!("2026-07-01 {text}"), &format!("'{format}'"), "2026-01-01T00:00:00Z");
            assert_eq!(parsed, Ok(format!("2026-07-01T{expected}:30:00Z")), "{text} with {format}");
        }
    }
}
