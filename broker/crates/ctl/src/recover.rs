//! `mqtt-broker recover`: asks the broker of this machine what is lost if its cluster goes on without members that are gone for good,
//! and orders it to.

use anyhow::{Result, bail};
use mqtt_admin_api::recovery::{RecoveryOrder, begin_recovery, plan_recovery};
use mqtt_runtime::terminal::print;

use crate::flags::RecoverArguments;
use crate::locator::{Locator, ReadConfig};

/// Prints what would be lost, or gives the order.
///
/// # Errors
/// If the broker can't be asked, or refuses.
pub fn recover(asked: &RecoverArguments, read_config: ReadConfig) -> Result<()> {
    let brokers = Locator { access: asked.broker.clone(), read_config }.admin_clients()?;
    let [broker] = &brokers[..] else { bail!("--admin: {} brokers have these addresses; ask one", brokers.len()) };
    if asked.begin_anew {
        broker.ask(begin_recovery(&RecoveryOrder { give_up: None, begin_anew: true }))?;
        print("The broker founds an empty cluster. `GET /readyz` says when it is ready.")?;
    } else if let Some(names) = &asked.give_up {
        broker.ask(begin_recovery(&RecoveryOrder { give_up: Some(names.clone()), begin_anew: false }))?;
        let without = if names.is_empty() { "what is lost".to_owned() } else { names.join(", ") };
        print(&format!("The cluster goes on without {without}. Its log and `GET /api/v1/cluster` say how far it is."))?;
    } else {
        let plan = broker.ask(plan_recovery())?;
        print(&plan.description)?;
        if plan.needed {
            print(format!("\nTo do so: mqtt-broker recover --give-up {}", plan.give_up.join(",")).trim_end())?;
        }
    }
    Ok(())
}
