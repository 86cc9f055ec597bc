//! A default data directory never carries one cluster's keys or peers into another.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

use crate::data_dir::{Home, data_dir, stop};
use crate::keyring::{add, id, key, reload, seal, until_missing_on, write_keys};
use crate::running::{Agent, host, outcome, wait_for, write_settings};

const KEY_FILE: &str = "--key-file=keys";

/// Returns a seed at which nothing listens.
fn seed(port: u16) -> String {
    format!("--join={}:{port}", host())
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// Starts and stops an agent, and returns its data directory.
fn run_once(home: &Home, arguments: &[&str]) -> PathBuf {
    let agent = home.start(arguments);
    let path = data_dir(&agent);
    stop(agent);
    path
}

fn assert_accepted(home: &Home, arguments: &[&str]) {
    let (status, text) = outcome(home.command(arguments).arg("--check"));
    assert_eq!(status, 0, "{arguments:?}: {text}");
}

/// Asserts that both a check and a start fail for this reason, and that the directory stays as it is.
fn assert_refused(home: &Home, directory: &Path, arguments: &[&str], reason: &str) {
    let before = contents(directory);
    let (status, text) = outcome(home.command(arguments).arg("--check"));
    assert!(status == 2 && text.contains(reason), "{arguments:?}: {text}");
    assert!(text.contains(directory.to_str().unwrap()) && text.contains("--ephemeral"), "{text}");

    let log = home.dir.path().join("refusal");
    let mut command = home.command(arguments);
    command.arg("--socket=socket").stderr(File::create(&log).unwrap());
    let mut agent = command.spawn().unwrap();
    let printed = || fs::read_to_string(&log).unwrap();
    let status = wait_for("the refusal", || {
        if printed().contains("ready for commands") {
            agent.kill().unwrap();
        }
        agent.try_wait().unwrap()
    });
    assert_eq!((status.code(), printed()), (Some(2), text));
    assert_eq!(contents(directory), before);
}

#[test]
fn other_key_file_is_refused_and_erases_nothing() {
    let home = Home::new();
    write_keys(&home.dir, "keys", "a");
    let agent = home.start(&[KEY_FILE]);
    let path = data_dir(&agent);
    add(&agent, 'b', &[]);
    assert_eq!(agent.run(&["kv", "set", "a", "1"]).0, 0);
    stop(agent);
    let record = fs::read_to_string(path.join("cluster")).unwrap();
    assert!(record.contains(&id('a')) && !record.contains(&key('a').reveal().to_string()));

    write_keys(&home.dir, "keys", "x");
    assert_refused(&home, &path, &[KEY_FILE], "shares no encryption key");
    assert_refused(&home, &path, &[KEY_FILE, "--seal=plain"], "shares no encryption key");
    assert_refused(&home, &path, &[], "was used with encryption");
    assert_accepted(&home, &[KEY_FILE, "--ephemeral"]);

    // An encryption key identifies the cluster, wherever its seeds are.
    write_keys(&home.dir, "keys", "xa");
    assert_eq!(home.start(&[KEY_FILE, &seed(1)]).get("/v1/kv/a")["value"]["text"], "1");
}

#[test]
fn rotation_is_followed() {
    let home = Home::new();
    write_keys(&home.dir, "keys", "a");
    let agent = home.start(&[KEY_FILE]);
    let path = data_dir(&agent);
    add(&agent, 'b', &[]);
    seal(&agent, &["promote", &id('b')]);
    seal(&agent, &["remove", &id('a')]);
    stop(agent);
    for letters in ["a", "b", "bc", "c"] {
        write_keys(&home.dir, "keys", letters);
        run_once(&home, &[KEY_FILE]);
    }
    let agent = home.start(&[KEY_FILE]);
    for letters in ["cd", "dc", "d", "e"] {
        assert_eq!(reload(&agent, letters).0, 0);
    }
    drop(agent);
    assert_accepted(&home, &[KEY_FILE]);
    write_keys(&home.dir, "keys", "c");
    assert_refused(&home, &path, &[KEY_FILE], "shares no encryption key");
}

#[test]
fn unsaved_rotation_fails_the_reload_and_the_next_one_saves_it() {
    let home = Home::new();
    write_keys(&home.dir, "keys", "a");
    let agent = home.start(&[KEY_FILE]);
    let record = data_dir(&agent).join("cluster");
    fs::remove_file(&record).unwrap();
    fs::create_dir(&record).unwrap();
    let (status, text) = reload(&agent, "ab");
    assert!(status == 1 && text.contains("to try again"), "{text}");

    fs::remove_dir(&record).unwrap();
    let (status, text) = reload(&agent, "ab");
    assert!(status == 0 && text.contains("applied: `cluster` file saved\n"), "{text}");
    assert!(fs::read_to_string(record).unwrap().contains(&id('b')));
}

#[test]
fn removed_key_and_refused_reload_admit_no_other_cluster() {
    let home = Home::new();
    write_keys(&home.dir, "keys", "ab");
    let agent = home.start(&[KEY_FILE]);
    let path = data_dir(&agent);
    let keys = home.dir.path().join("keys");
    let _peer = Agent::start("peer", &["--key-file", keys.to_str().unwrap(), "--join", &home.bind]);
    agent.until("up", 2);
    until_missing_on(&agent, &[]);
    seal(&agent, &["remove", &id('b')]);
    assert_eq!(reload(&agent, "x").0, 1);
    stop(agent);
    for letters in ["x", "bx"] {
        write_keys(&home.dir, "keys", letters);
        assert_refused(&home, &path, &[KEY_FILE], "shares no encryption key");
    }
}

#[test]
fn encryption_is_turned_on_and_off_in_steps() {
    let home = Home::new();
    write_keys(&home.dir, "keys", "a");
    let path = run_once(&home, &[&seed(1)]);
    assert_refused(&home, &path, &[KEY_FILE, &seed(1)], "was used in plaintext");
    assert_refused(&home, &path, &[KEY_FILE, "--seal=plain", &seed(2)], "other seeds");
    for mode in ["plain", "prefer", "require", "prefer", "plain"] {
        run_once(&home, &[KEY_FILE, "--seal", mode, &seed(1)]);
    }
    let agent = home.start(&[&seed(1)]);
    add(&agent, 'a', &[]);
    seal(&agent, &["mode", "require"]);
    stop(agent);
    run_once(&home, &[]);
    run_once(&home, &[KEY_FILE]);

    fs::remove_file(path.join("keyring")).unwrap();
    assert_accepted(&home, &[KEY_FILE]);
    assert_refused(&home, &path, &[], "was used with encryption");
    fs::remove_file(path.join("cluster")).unwrap();
    assert_eq!(home.start(&[]).get("/v1/seal")["mode"], "plain");
}

#[test]
fn plaintext_needs_a_known_seed_or_none() {
    let home = Home::new();
    let path = run_once(&home, &[]);
    assert_accepted(&home, &[&seed(1)]);
    assert_eq!(home.start(&[]).request("PUT", "/v1/kv/a", "1").status, 204);
    assert_refused(&home, &path, &[&seed(1)], "other seeds");
    assert_accepted(&home, &["--join", &home.bind]);

    fs::remove_dir_all(&path).unwrap();
    run_once(&home, &[&seed(1), "--join", &home.bind]);
    assert_refused(&home, &path, &[&seed(2), "--join", &home.bind], "other seeds");

    fs::remove_dir_all(&path).unwrap();
    run_once(&home, &[&seed(1)]);
    run_once(&home, &[&seed(1), &seed(2)]);
    run_once(&home, &[]);
    run_once(&home, &["--join", &home.bind]);
    assert_refused(&home, &path, &[&seed(3), "--join", &home.bind], "other seeds");
    assert_refused(&home, &path, &["--discover"], "other seeds");
    assert_accepted(&home, &["--discover", &seed(2)]);

    let agent = home.start(&["--config", &write_settings(home.dir.path(), "")]);
    write_settings(home.dir.path(), &format!("join = ['{}:3']", host()));
    agent.reload();
    drop(agent);
    assert_accepted(&home, &[&seed(3)]);
    assert_refused(&home, &path, &[&seed(1)], "other seeds");
}

#[test]
fn saved_peer_is_a_known_seed_by_address_or_name() {
    let home = Home::new();
    let agent = home.start(&[]);
    let peer = Agent::start("peer", &["--bind", "127.0.0.1:0", "--join", &home.bind]);
    agent.until("up", 2);
    stop(agent);
    assert_accepted(&home, &["--join", &peer.address()]);
    assert_accepted(&home, &["--join", &peer.address().replace("127.0.0.1", "localhost")]);
}

#[test]
fn given_directory_is_not_guarded_but_keeps_the_record_true() {
    let home = Home::new();
    let path = run_once(&home, &[&seed(1)]);
    run_once(&home, &[&seed(2), "--data-dir", path.to_str().unwrap()]);
    assert_refused(&home, &path, &[&seed(1)], "other seeds");
    assert!(!run_once(&home, &["--data-dir=data"]).join("cluster").exists());
}

#[test]
fn failed_start_records_nothing() {
    let home = Home::new();
    let taken = UdpSocket::bind(&home.bind).unwrap();
    assert_eq!(outcome(&mut home.command(&[&seed(1), "--socket=socket"])).0, 1);
    drop(taken);
    let path = run_once(&home, &[&seed(2)]);

    fs::write(path.join("cluster"), "{").unwrap();
    assert_refused(&home, &path, &[&seed(2)], "is damaged");
}

#[cfg(feature = "tls")]
#[test]
fn tls_needs_a_known_ca() {
    let Some(pki) = crate::openssl::Pki::new() else { return };
    pki.root("next");
    pki.member("a", "ca");
    pki.member("b", "next");
    let install = |authorities: &[&str], name: &str| {
        pki.write("trusted.pem", String::from_iter(authorities.iter().map(|it| pki.read(it))));
        pki.write("own.pem", pki.read(&format!("{name}.pem")) + &pki.read(&format!("{name}.key")));
    };
    let flags = pki.flags(["trusted.pem", "own.pem", "own.pem"]);
    let tls = flags.each_ref().map(String::as_str);
    let home = Home::new();
    install(&["ca.pem"], "a");
    let path = run_once(&home, &[]);
    assert_refused(&home, &path, &tls, "was used in plaintext");
    for udp in ["--udp=send", "--udp=off"] {
        run_once(&home, &[&tls[..], &[udp]].concat());
    }
    assert_refused(&home, &path, &[], "was used with encryption");
    assert_accepted(&home, &[&tls[..], &["--udp=receive"]].concat());
    assert_accepted(&home, &[&tls[..], &[&seed(1)]].concat());
    install(&["next.pem"], "b");
    assert_refused(&home, &path, &tls, "shares no CA");

    install(&["ca.pem"], "a");
    let agent = home.start(&tls);
    let record = fs::read(path.join("cluster")).unwrap();
    install(&["ca.pem", "next.pem"], "a");
    wait_for("the new CA", || (fs::read(path.join("cluster")).unwrap() != record).then_some(()));
    drop(agent);
    install(&["next.pem"], "b");
    assert_accepted(&home, &tls);
}
