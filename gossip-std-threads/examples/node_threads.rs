//! Runs a node without async, prints its events, and leaves on Ctrl-C.
//!
//! `cargo run -p gossip-std-threads --example node_threads -- 127.0.0.1:7947 127.0.0.1:7946`
//!
//! Across machines, create a key with `(umask 077; openssl rand -base64 32 > gossip.key)`, copy it to each, and
//! set `GOSSIP_KEY_FILE=gossip.key`.

use std::{env, error::Error, fs, thread};

use gossip_std_threads::KeyRing;

fn main() -> Result<(), Box<dyn Error>> {
    let mut args = env::args().skip(1);
    let bind = args.next().unwrap_or_else(|| "127.0.0.1:7946".into());
    let seeds: Vec<String> = args.collect();
    let keyring = match env::var_os("GOSSIP_KEY_FILE") {
        Some(path) => fs::read_to_string(path)?.parse()?,
        None => KeyRing::default(), // only loopback works without a key
    };
    let gossip = gossip_std_threads::bind(bind).key_ring(keyring).seeds(&seeds).start()?;
    println!("{:.8} at {}; press Ctrl-C to leave", gossip.id(), gossip.local_addr());

    let stopped = gossip.leave_on_signal()?;
    let joining = gossip.join(seeds);
    thread::spawn(|| {
        for outcome in joining.wait() {
            println!("{outcome}");
        }
    });
    for update in gossip.events().iter() {
        println!("{update}");
    }
    stopped.wait();
    Ok(())
}
