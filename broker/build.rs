//! Tells the program its level of optimisation, for which there is no `cfg`.

fn main() -> Result<(), std::env::VarError> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-env=MQTT_OPT_LEVEL={}", std::env::var("OPT_LEVEL")?);
    Ok(())
}
