//! Tables as people save them.

use super::*;

fn read(text: &str) -> Table {
    Table::read(text).unwrap().unwrap()
}

fn names(text: &str) -> Vec<String> {
    read(text).records.into_iter().map(|record| record.user).collect()
}

#[test]
fn the_header_is_found_below_a_title_and_above_a_user_with_the_name_of_a_column() {
    for title in ["", "Pumps\n\n", "User:,jdoe\nDate:,today\n", "User,jdoe\r\n", "sep=;\nName;Pumps\n"] {
        assert_eq!(names(&format!("{title}name,password\nann,a\nuser,password\n")), ["ann", "user"], "{title}");
    }
    assert_eq!(names("User:,jdoe\nname\nann\n"), ["ann"]);
    assert_eq!(names("\"Serial\nnumber\",name\n7,ann\n"), ["ann"]);
    let error = Table::read("User,jdoe\n\nname,serial\nann,7\n").err().unwrap().to_string();
    assert!(error.starts_with("lines 1 and 3 both look like the header"), "{error}");
}

#[test]
fn every_format_has_all_columns() {
    for text in [
        "user_id,password,is_superuser,disabled,client_id,roles\nann,secret,false,true,only,a;b\n",
        r#"[{"user_id": "ann", "password": "secret", "disabled": true, "clientId": "only", "roles": ["a", "b"]}]"#,
    ] {
        let Record { disabled, client_id, roles, fault, .. } = read(text).records.remove(0);
        assert_eq!((disabled, client_id.as_deref(), fault), (Some(true), Some("only"), None), "{text}");
        assert_eq!(roles, ["a", "b"]);
    }
}

#[test]
fn an_unknown_column_of_yes_and_no_has_to_be_named() {
    for (text, heading) in [
        ("name,is_active\na,FALSE\nb,\n", "is_active"),
        ("name;Status\na;Active\nb;blocked\n", "Status"),
        ("name,Enabled\na,Yes\nb,No\nc,?\n", "Enabled"),
        ("name,Use\na,active\nb,disabled\nc,in stock\n", "Use"),
        ("name,Status\na,in stock\nb,disabled\nc,in stock\n", "Status"),
        ("name,ok\na,1\nb,0\nc,?\n", "ok"),
        ("name,Revoked on\na,\nb,2026-03-01\n", "Revoked on"),
        ("name,,roles\na,x,r\n", "2"),
        (r#"[{"name": "a"}, {"name": "b", "locked": 1}]"#, "locked"),
    ] {
        let error = read(text).unknown_columns(&[], "").unwrap_err().to_string();
        assert!(error.starts_with(&format!("the column {heading:?} may say who is disabled")), "{error}");
        assert!(read(text).unknown_columns(&[heading.to_uppercase()], "").unwrap().is_empty());
    }
    assert_eq!(read("#,name,floor,empty\n1,a,1,\n,b,2,\n").unknown_columns(&[], "").unwrap(), ["#", "empty", "floor"]);
    let harmless = "name,floor,remark,Revoked on\na,0,no,\nb,1,cellar,-\nc,2,roof,\n";
    assert_eq!(read(harmless).unknown_columns(&[], "").unwrap().len(), 3);
}

#[test]
fn the_error_of_a_formula_is_no_password() {
    for (password, is_error) in
        [("#N/A", true), ("#DIV/0!", true), ("#NAME?", true), ("#NV", true), ("Err:502", true), ("#secret!", false)]
    {
        assert_eq!(read(&format!("name,password\na,{password}")).records[0].fault.is_some(), is_error, "{password}");
    }
}

#[test]
fn a_name_is_written_as_text_and_read_back() {
    for (name, cell) in [
        ("a-1", "a-1"),
        ("=1+1", r#""'=1+1""#),
        ("@a", r#""'@a""#),
        ("'-a", r#""''-a""#),
        ("'a", r#""'a""#),
        ("a;=1+1;", r#""a;=1+1;""#),
        ("a\";=1", r#""a"";=1""#),
    ] {
        assert_eq!(cells::cell_of(name), cell);
        assert_eq!(names(&format!("name\n{cell}")), [name]);
    }
}

#[test]
fn no_separator_makes_a_formula_of_a_name() {
    for separator in *b",;\t |:/" {
        let name = format!("pump{0}=1+1{0}\"{0}@a", char::from(separator));
        let text = crate::user_file::password_rows(&[[name, "secret".to_owned()]]);
        let row = csv::rows(&text, separator).unwrap().next().unwrap().unwrap();
        assert!(row.fields.iter().all(|field| !field.starts_with(['=', '@'])), "{row:?}");
    }
}

#[test]
fn too_many_columns_or_rows_are_refused() {
    let commas = ",".repeat(crate::limits::COLUMNS_MAX - 1);
    assert_eq!(names(&format!("name{commas}\nann{commas}")), ["ann"]);
    for (text, why) in [
        (format!("name,{commas}\nann"), "line 1: 16385 columns"),
        (format!("name,password\nann,{commas}"), "line 2: 16385 columns"),
        (format!("name,password\nann{commas}\"\n\",a"), "line 2: 16385 columns"),
        ("name\n".to_owned() + &"a\n".repeat(ROWS_MAX + 1), "it has more than 2000000 rows"),
    ] {
        let error = Table::read(&text).err().unwrap().to_string();
        assert!(error.starts_with(why), "{error}");
    }
}

#[test]
fn only_the_first_ignored_columns_are_named() {
    assert_eq!(notes_on_ignored(&["site"]), ["the column \"site\" is ignored"]);
    assert_eq!(notes_on_ignored(&["site"; 1_020])[20..], ["further columns that are ignored: 1000"]);
}
