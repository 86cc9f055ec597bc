//! A Linux process with a TAP device.

use std::fs::{self, File};
use std::io::{self, Read};
pub(crate) use std::process::exit;
use std::string::String;
use std::time::{SystemTime, SystemTimeError};
use std::vec::Vec;
pub(crate) use std::{eprintln, println};

pub(crate) use embassy_net_tuntap::TunTapDevice as Driver;

pub(crate) fn ethernet(tap: &str, mac: [u8; 6]) -> io::Result<Driver> {
    // For root, the kernel would create a missing device, but leave it down.
    let devices = fs::read_to_string("/proc/net/dev")?;
    if !devices.lines().any(|line| line.split(':').next().map(str::trim) == Some(tap)) {
        return Err(io::Error::other("no such device"));
    }
    let mut driver = Driver::new(tap)?;
    driver.set_hardware_address(mac);
    Ok(driver)
}

pub(crate) fn args() -> io::Result<Vec<String>> {
    let args = std::env::args_os().map(|arg| arg.into_string());
    args.collect::<Result<_, _>>().map_err(|_| io::Error::other("an argument is not UTF-8"))
}

pub(crate) fn read_file(path: &str) -> io::Result<String> {
    fs::read_to_string(path)
}

pub(crate) fn entropy<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes)
}

pub(crate) fn unix_millis() -> Result<u64, SystemTimeError> {
    Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_millis() as u64)
}
