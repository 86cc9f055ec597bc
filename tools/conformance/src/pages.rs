//! The examples of the manual, compiled and run as documentation tests. The READMEs of the adapters
//! and of gossip-sim are tested by their own crates, and the tutorial by `.ci/walkthroughs.py`.

macro_rules! pages {
    ($($name:ident: $file:literal,)*) => {
        $(#[doc = include_str!($file)] mod $name {})*
    };
}

pages! {
    readme: "../../../README.md",
    core: "../../../gossip-core/README.md",
    guide: "../../../docs/guide.md",
    discovery: "../../../docs/recipes/discovery.md",
    dns: "../../../docs/recipes/dns.md",
    driver: "../../../docs/recipes/driver.md",
    firmware: "../../../docs/recipes/firmware.md",
    lease: "../../../docs/recipes/lease.md",
    ownership: "../../../docs/recipes/ownership.md",
    streams: "../../../docs/recipes/streams.md",
    swarm: "../../../docs/recipes/swarm.md",
    zones: "../../../docs/recipes/zones.md",
}
