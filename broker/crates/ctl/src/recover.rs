//! `mqtt-broker recover`: asks the broker of this machine what is lost if its cluster goes on without members that are gone for good,
//! and orders it to.

use anyhow::{Result, bail};
use serde_json::{Value, json};

use crate::flags::RecoverArguments;
use crate::locator::{Locator, ReadConfig};
use mqtt_runtime::terminal::print;

const PATH: &str = "/api/v1/recovery";

/// Prints what would be lost, or gives the order.
///
/// # Errors
/// If the broker can't be asked, or refuses.
pub fn recover(asked: &RecoverArguments, read_config: ReadConfig) -> Result<()> {
    let brokers = Locator { access: asked.broker.clone(), read_config }.admin_clients()?;
    let [broker] = &brokers[..] else { bail!("--admin: {} brokers have these addresses; ask one", brokers.len()) };
    if asked.begin_anew {
        broker.ask("POST", PATH, &json!({ "begin_anew": true }))?;
        print("The broker founds an empty cluster. `GET /readyz` says when it is ready.")?;
    } else if let Some(names) = &asked.give_up {
        broker.ask("POST", PATH, &json!({ "give_up": names }))?;
        let without = if names.is_empty() { "what is lost".to_owned() } else { names.join(", ") };
        print(&format!("The cluster goes on without {without}. Its log and `GET /api/v1/cluster` say how far it is."))?;
    } else {
        let plan = broker.ask("GET", PATH, &Value::Null)?;
        print(plan["description"].as_str().unwrap_or_default())?;
        let names: Vec<&str> = plan["give_up"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        if plan["needed"] == true {
            print(format!("\nTo do so: mqtt-broker recover --give-up {}", names.join(",")).trim_end())?;
        }
    }
    Ok(())
}
