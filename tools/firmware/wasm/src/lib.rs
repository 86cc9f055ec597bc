//! The radio cluster as a WebAssembly module without imports.

use radio::run_scenario;

/// Runs the scenario and returns the number of members that each station knows at the end.
#[unsafe(no_mangle)]
pub extern "C" fn members(stations: u16) -> u32 {
    run_scenario(stations, |_| (), |_, _| ()).members
}

/// Runs the scenario and returns the hash of all frames.
#[unsafe(no_mangle)]
pub extern "C" fn trace(stations: u16) -> u64 {
    run_scenario(stations, |_| (), |_, _| ()).trace
}
