//! Clusters over mutual TLS, and the rotation of their certificates.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::json;

use crate::openssl::{NAME, Pki, date_in};
use crate::running::{Agent, gossip, outcome, wait_for, write_settings};

/// Starts an agent with the certificate of its name.
fn start(pki: &Pki, name: &str, ca: &str, arguments: &[&str]) -> Agent {
    start_with(pki, name, [ca, &format!("{name}.pem"), &format!("{name}.key")], arguments)
}

fn start_with(pki: &Pki, name: &str, files: [&str; 3], arguments: &[&str]) -> Agent {
    let flags = pki.flags(files);
    Agent::start(name, &[&flags.each_ref().map(String::as_str), arguments].concat())
}

#[test]
fn cluster_admits_members_and_refuses_untrusted_certificates() {
    let Some(pki) = Pki::new() else { return };
    pki.member("a", "ca");
    pki.member("b", "ca");
    let a = start(&pki, "a", "ca.pem", &[]);
    let b = start(&pki, "b", "ca.pem", &["--join", &a.address()]);
    b.until("up", 2);
    let mut transport = a.get("/v1/info")["transport"].take();
    let expiry = transport.as_object_mut().unwrap().remove("certificate_expiry").unwrap();
    assert_eq!(transport, json!({"protocol": "tls", "udp": "off", "behind_proxy": false}));
    a.until_logged(&format!("valid until {}", expiry.as_str().unwrap()));
    a.until_logged("the transport is TLS streams, udp off");
    a.until_logged("all gossip traffic is encrypted with TLS");
    let (_, info) = outcome(gossip(&["info", "--agent"]).arg(a.socket()));
    assert!(info.contains("\nencryption on (TLS)\n"), "{info}");

    // The stranger trusts the cluster, so it is the cluster that refuses.
    pki.root("other");
    pki.member("stranger", "other");
    pki.write("both.pem", pki.read("ca.pem") + &pki.read("other.pem"));
    let stranger = start(&pki, "stranger", "both.pem", &["--join", &a.address()]);
    let line = a.until_logged("not signed by a CA that this node trusts");
    assert!(line.contains("WARN"), "{line}");
    assert_eq!(a.get("/v1/info")["members"], json!({"up": 2}));
    assert_eq!(stranger.get("/v1/info")["members"], json!({"up": 1}));
    a.until_problem("connection-rejected", "not signed by a CA");
    drop(stranger);
    a.until_healthy();
}

#[test]
fn swapped_symlink_rotates_certificate_and_ca() {
    let Some(pki) = Pki::new() else { return };
    pki.root("new");
    // The layout of a mounted Kubernetes secret.
    let mount = |ca: &str| {
        fs::create_dir(pki.path(&format!("..{ca}"))).unwrap();
        pki.member("a", ca);
        for (file, source) in
            [("ca.crt", &*format!("{ca}.pem")), ("tls.crt", "a.pem"), ("tls.key", "a.key")]
        {
            pki.write(&format!("..{ca}/{file}"), pki.read(source));
        }
        symlink(format!("..{ca}"), pki.path("..data_tmp")).unwrap();
        fs::rename(pki.path("..data_tmp"), pki.path("..data")).unwrap();
    };
    mount("ca");
    let files = ["ca.crt", "tls.crt", "tls.key"];
    for file in files {
        symlink(format!("..data/{file}"), pki.path(file)).unwrap();
    }
    let a = start_with(&pki, "a", files, &[]);

    mount("new");
    a.until_logged("reloaded the TLS files");
    pki.member("b", "new");
    let b = start(&pki, "b", "new.pem", &["--join", &a.address()]);
    b.until("up", 2);
    // The rotated agent also dials with its new certificate.
    pki.member("c", "new");
    let c = start(&pki, "c", "new.pem", &[]);
    let joined = a.request("POST", "/v1/join", &json!({"seeds": [c.address()]}).to_string());
    assert!(joined.json()[0]["id"].is_string(), "{joined:?}");
}

#[test]
fn previous_files_stay_in_use_until_key_and_certificate_match() {
    let Some(pki) = Pki::new() else { return };
    pki.member("a", "ca");
    pki.member("b", "ca");
    let a = start(&pki, "a", "ca.pem", &[]);

    pki.member("next", "ca");
    fs::rename(pki.path("next.key"), pki.path("a.key")).unwrap();
    let line = a.until_logged("keeping the previous TLS files");
    assert!(line.contains("WARN") && line.contains("the key does not match"), "{line}");
    start(&pki, "b", "ca.pem", &["--join", &a.address()]).until("up", 2);

    fs::rename(pki.path("next.pem"), pki.path("a.pem")).unwrap();
    a.until_logged("reloaded the TLS files");
    assert_eq!(a.log().matches("the previous TLS files").count(), 1, "{}", a.log());
}

#[test]
fn reload_applies_tls_paths_but_not_tls_name() {
    let Some(pki) = Pki::new() else { return };
    let write = |member: &str, name: &str| {
        let [ca, cert, key] = ["ca.pem", &format!("{member}.pem"), &format!("{member}.key")]
            .map(|file| pki.path(file));
        let text = format!(
            "tls-ca = {ca:?}\ntls-cert = {cert:?}\ntls-key = {key:?}\ntls-name = {name:?}\n"
        );
        write_settings(&pki.path(""), &text)
    };
    pki.member("a", "ca");
    let agent = Agent::start("a", &["--config", &write("a", NAME)]);
    assert!(agent.reload().ends_with("changed: nothing"));

    write("b", NAME);
    let outcome = agent.reload();
    assert!(outcome.contains("not changed: keeping the previous TLS files"), "{outcome}");

    // The intermediate expires first.
    pki.key("intermediate");
    pki.sign("intermediate", "ca", "-extensions authority -enddate 20800101000000Z");
    pki.key("b");
    pki.sign("b", "intermediate", "-extensions member -enddate 20900101000000Z");
    pki.write("b.pem", pki.read("b.pem") + &pki.read("intermediate.pem"));
    write("b", "billing.internal");
    let outcome = agent.reload();
    let end = "valid until 2080-01-01T00:00:00Z; not changed: `tls-name` needs a restart";
    assert!(outcome.ends_with(end), "{outcome}");
}

#[test]
fn expiry_of_the_certificate_in_use_is_logged() {
    let Some(pki) = Pki::new() else { return };
    pki.member("a", "ca");
    let agent = start(&pki, "a", "ca.pem", &[]);
    // On a busy machine a certificate may expire before the agent loads it.
    for lifetime in 1.. {
        pki.sign("a", "ca", &format!("-extensions member -enddate {}", date_in(lifetime)));
        if !agent.reload().contains("expired at") {
            break;
        }
    }
    let line = agent.until_logged("the TLS certificate in use expired at");
    assert!(line.contains("WARN") && line.contains("a.pem"), "{line}");
}

#[test]
fn near_expiry_gets_a_warning() {
    let Some(pki) = Pki::new() else { return };
    let flags = pki.flags(["ca.pem", "a.pem", "a.key"]);
    let check = || outcome(gossip(&["agent", "--check", "--bind", "127.0.0.1:0"]).args(&flags));
    let options = format!("-extensions member -enddate {}", date_in(3_600));
    pki.key("a");
    pki.sign("a", "ca", &options);
    assert!(!check().1.contains("expires at"), "the certificate is short-lived, but fresh");
    let agent = start(&pki, "a", "ca.pem", &[]);

    pki.sign("a", "ca", &format!("{options} -startdate 20200101000000Z"));
    assert!(agent.until_logged("expires at").contains("WARN"));
    let (status, text) = check();
    assert!(status == 0 && text.contains("expires at"), "{text}");
    agent.until_problem("certificate-expiring", "a.pem");

    pki.write("a.pem", "half a file");
    agent.until_problem("tls-files-invalid", "keeping the previous TLS files");
    pki.sign("a", "ca", "-extensions member");
    agent.until_healthy();
}

#[test]
fn expiry_gauge_follows_the_chain_in_use() {
    let Some(pki) = Pki::new() else { return };
    let gauge = |agent: &Agent| {
        let name = "gossip_tls_certificate_expiry_timestamp_seconds ";
        let page = agent.request("GET", "/metrics", "").body;
        page.lines().find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok())
    };
    assert_eq!(gauge(&Agent::start("plain", &[])), None);

    pki.key("a");
    pki.sign("a", "ca", "-extensions member -enddate 99991231235959Z");
    let agent = start(&pki, "a", "ca.pem", &[]);
    assert_eq!(gauge(&agent), Some(253_402_300_799), "the CA's expiry is ignored");

    // The intermediate was renewed, and the file still has its other certificates.
    pki.key("intermediate");
    let intermediates = [2060, 2080, 2070].map(|year| {
        pki.sign(
            "intermediate",
            "ca",
            &format!("-extensions authority -enddate {year}0101000000Z"),
        );
        pki.read("intermediate.pem")
    });
    pki.sign("a", "intermediate", "-extensions member -enddate 20900101000000Z");
    pki.write("a.pem", pki.read("a.pem") + &intermediates.concat());
    wait_for("an expiry in 2080", || (gauge(&agent) == Some(3_471_292_800)).then_some(()));
}
