//! Runs a node on smol, prints its events, and leaves on Ctrl-C.
//!
//! `cargo run -p gossip-smol --example node_smol -- 127.0.0.1:7947 127.0.0.1:7946`
//!
//! Across machines, create a key with `(umask 077; openssl rand -base64 32 > gossip.key)`, copy it to each, and
//! set `GOSSIP_KEY_FILE=gossip.key`.

use std::{env, error::Error, fs};

use gossip_smol::KeyRing;

fn main() -> Result<(), Box<dyn Error>> {
    let mut args = env::args().skip(1);
    let bind = args.next().unwrap_or_else(|| "127.0.0.1:7946".into());
    let seeds: Vec<String> = args.collect();
    let keyring = match env::var_os("GOSSIP_KEY_FILE") {
        Some(path) => fs::read_to_string(path)?.parse()?,
        None => KeyRing::default(), // only loopback works without a key
    };
    smol::block_on(async {
        let (gossip, driver) =
            gossip_smol::bind(bind).key_ring(keyring).seeds(&seeds).start().await?;
        smol::spawn(driver).detach();
        println!("{:.8} at {}; press Ctrl-C to leave", gossip.id(), gossip.local_addr());

        let stopped = gossip.leave_on_signal()?;
        let joining = gossip.join(seeds);
        smol::spawn(async {
            for outcome in joining.await {
                println!("{outcome}");
            }
        })
        .detach();
        let mut events = gossip.events();
        while let Some(update) = events.next().await {
            println!("{update}");
        }
        stopped.await;
        Ok(())
    })
}
