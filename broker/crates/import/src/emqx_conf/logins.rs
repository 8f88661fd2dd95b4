//! EMQX's chain of authenticators. One that is left out may have refused a client that a later one accepts, so the chain ends there.

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};

use super::placeholders::OF_LOGINS;
use super::tree::{COUNT, Content, Node};
use super::{Emqx, built_in, servers};
use crate::back_ends::{self, capitalized};
use crate::emqx::hash::{Hashing, function_name};

const SIGNATURES: [&str; 9] = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];

/// What replaces the chain.
#[derive(Default)]
pub(super) struct Logins {
    pub sources: Vec<Value>,
    /// The lines of the password file.
    pub passwords: String,
}

pub(super) fn translate(chain: Vec<Node>, has_certified_users: bool, emqx: &mut Emqx<'_>) -> Logins {
    let (mut logins, mut is_whole) = (Logins::default(), !emqx.admits_nobody);
    for (number, mut one) in (1..).zip(chain) {
        if one.has("mechanism", "scram gssapi") {
            // These leave a CONNECT with a password to the next authenticator.
            emqx.translation.leave_out(&one, "only passwords and tokens come along");
            continue;
        }
        let name = format!("logins-{number}");
        match authenticator(&mut one, &name, emqx) {
            Ok(_) if !is_whole => {
                emqx.translation.leave_out(&one, "something before it is, which may have refused whom it accepts")
            }
            Ok((mut source, users)) => {
                if let Some(users) = users {
                    (logins.passwords, is_whole) = (users.passwords, users.is_whole);
                    match users.superusers[..] {
                        [] => {}
                        _ if has_certified_users => {
                            let why = "the rights of its superusers, since a certificate could have one of their names";
                            emqx.translation.leave_out(&one, why);
                        }
                        _ => source["passwordFile"]["superusers"] = json!(users.superusers),
                    }
                }
                source["name"] = json!(name);
                logins.sources.push(source);
            }
            Err(why) => {
                emqx.translation
                    .leave_out(&one, &format!("{why:#}. Clients that no earlier authenticator accepts are refused"));
                is_whole = false;
            }
        }
    }
    logins
}

/// Whether one of these sources accepts a client without looking at its user name.
pub(super) fn leave_names_unchecked(sources: &[Value]) -> bool {
    sources.iter().any(|source| source["passwordFile"].is_null() && !source.to_string().contains("${username}"))
}

fn authenticator(one: &mut Node, name: &str, emqx: &mut Emqx<'_>) -> Result<(Value, Option<built_in::Users>)> {
    one.check_item()?;
    one.flag("enable", true)?;
    one.discard("id");
    if one.choice("mechanism", "password_based jwt")? == "jwt" {
        let jwt = tokens(one, name, emqx)?;
        return one.finish().map(|()| (json!({ "jwt": jwt }), None));
    }
    let translated = match one.required("backend")?.text()? {
        "http" => (servers::http(one, name, ("login", OF_LOGINS, "5s"), emqx)?, None),
        "postgresql" => {
            let mut source = servers::postgres(one, name, ("loginQuery", OF_LOGINS), emqx)?;
            let Hashing { algorithm, salt_position, mac_fun, iterations } = hashing(one)?;
            let algorithm = algorithm.filter(|algorithm| algorithm != "bcrypt");
            let [algorithm, position, function] =
                [algorithm, salt_position, mac_fun].map(|word| word.map(|word| capitalized(function_name(&word))));
            source["postgres"]["passwordHash"] = json!({ "algorithm": algorithm, "saltPosition": position, "function": function, "iterations": iterations });
            (source, None)
        }
        "built_in_database" => {
            let hashing = hashing(one)?;
            (json!({ "passwordFile": {} }), Some(built_in::read(one, &hashing, emqx)?))
        }
        other => bail!("there is no source for {other}; put an HTTP server in front of it"),
    };
    one.finish().map(|()| translated)
}

fn hashing(one: &mut Node) -> Result<Hashing> {
    let mut section = one.section("password_hash_algorithm");
    ensure!(section.is_object(), "write `{}` as {{ name = … }}", section.key);
    let name = section.choice("name", "sha256 sha512 sha md5 plain bcrypt pbkdf2")?;
    let mut hashing = Hashing { algorithm: Some(name.to_owned()), ..Hashing::default() };
    match name {
        "bcrypt" => {}
        "pbkdf2" => {
            hashing.mac_fun = Some(section.choice("mac_fun", "sha256 sha sha384 sha512")?.to_owned());
            hashing.iterations = Some(section.required("iterations")?.amount(COUNT)?.try_into()?);
        }
        _ => hashing.salt_position = Some(section.choice("salt_position", "prefix suffix disable")?.to_owned()),
    }
    Ok(hashing)
}

fn tokens(one: &mut Node, name: &str, emqx: &mut Emqx<'_>) -> Result<Value> {
    let mut jwt = json!({
        "anyIssuer": true, "anyAudience": true, "requireExpiry": false, "clockSkewSeconds": 0, "userFrom": "Connect",
        "algorithms": SIGNATURES,
        "tokenFrom": capitalized(one.choice("from", "password username")?),
        "aclClaim": one.text_or("acl_claim_name", "acl").text()?,
        "disconnectAtExpiry": one.flag("disconnect_after_expire", true)?,
    });
    one.choice("on_missing_jwt", "ignore")?;
    if one.flag("use_jwks", false)? {
        let (endpoint, mut tls) = (one.required("endpoint")?, one.section("ssl"));
        if back_ends::check_url(endpoint.text()?, &endpoint, &mut emqx.translation)? {
            jwt["allowPlainHttp"] = json!(true);
        } else {
            jwt["caSecret"] = json!({ "name": servers::authority(&mut tls, &endpoint, name, emqx)?["secretName"] });
        }
        jwt["jwksUrl"] = json!(endpoint.text()?);
        jwt["refreshSeconds"] = json!(one.text_or("refresh_interval", "300").amount(COUNT)?.clamp(10, 86_400));
        one.discard("pool_size headers.Accept headers.accept");
    } else if one.choice("algorithm", "hmac-based public-key")? == "hmac-based" {
        jwt["secret"] = servers::secret(&one.required("secret")?, name, "secret", emqx)?;
        jwt["secretBase64"] = json!(one.flag("secret_base64_encoded", false)?);
        jwt["algorithms"] = json!(["HS256", "HS384", "HS512"]);
    } else {
        jwt["publicKey"] = servers::pem(&one.required("public_key")?, name, "public.pem", emqx)?;
    }
    for (claim, value) in claims(one.section("verify_claims"))? {
        ensure!(jwt["claims"][&claim].is_null(), "it verifies one claim twice");
        jwt["claims"][claim] = json!(emqx.placeholders.convert(value.text()?, OF_LOGINS)?);
    }
    Ok(jwt)
}

fn claims(section: Node) -> Result<Vec<(String, Node)>> {
    let pair = |mut item: Node| Ok((item.required("name")?.text()?.to_owned(), item.required("value")?));
    match section.content {
        Content::Object(fields) => Ok(fields.into_iter().collect()),
        Content::List(items) => items.into_iter().map(pair).collect(),
        _ if section.is_empty() => Ok(Vec::new()),
        _ => bail!("`{}` must be an object", section.key),
    }
}
