//! Compares the reader with the vectors of the core.

use std::path::Path;

use super::*;

/// The key of the encrypted test vectors.
const SECRET: &str = "0707070707070707070707070707070707070707070707070707070707070707";

/// Returns the bytes of a vector.
pub(super) fn vector(name: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../gossip-core/tests/vectors");
    input::bytes(std::fs::read(folder.join(name)).unwrap()).unwrap()
}

fn explain_one(name: &str, inspector: &Inspector) -> Explanation {
    let mut explanations = explain(&vector(name), inspector);
    assert_eq!(explanations.len(), 1);
    explanations.remove(0)
}

/// Returns a reader without keys.
pub(super) fn open(cluster: Option<&str>) -> Inspector {
    Inspector::new(cluster, KeyRing::default())
}

/// Returns a reader with one key.
fn with_key(key: &str) -> Inspector {
    Inspector::new(None, key.parse().unwrap())
}

/// Returns the values of the fields with this name.
fn values<'a>(message: &'a Message, name: &str) -> Vec<&'a str> {
    let fields = message.fields.iter().filter(|field| field.name == name);
    fields.map(|field| field.value.as_str()).collect()
}

#[test]
fn every_vector_is_read_completely() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../gossip-core/tests/vectors");
    let names = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name());
    let names = names.map(|name| name.into_string().unwrap());
    let is_datagram = |name: &String| !name.contains("hashes") && !name.starts_with("sealed");
    for name in names.filter(is_datagram) {
        let explanation = explain_one(&name, &open(Some("vectors")));
        assert_eq!(explanation.fault, None, "{name}");
        assert!(!explanation.messages.is_empty(), "{name}");
        let unknown =
            |message: &Message| message.fields.iter().any(|field| field.name == "unknown");
        let has_unknown = explanation.messages.iter().any(unknown);
        assert_eq!(
            has_unknown,
            ["trailing_bytes.hex", "unknown_kind.hex", "welcome_with_referral.hex"]
                .contains(&&*name),
            "{name}"
        );
    }
}

#[test]
fn record_fields_are_decoded() {
    let explanation = explain_one("record_ipv6_with_everything.hex", &open(None));
    let record = &explanation.messages[0];
    assert_eq!((record.kind, &*record.name, record.length), (0x20, "record", 92));
    assert_eq!(values(record, "address"), ["[2001:db8::2]:443"]);
    assert_eq!(values(record, "metadata"), ["\"zone=b\""]);
    assert_eq!(values(record, "level"), ["dead"]);
    assert_eq!(values(record, "accuser"), ["00000001", "00000002", "00000003", "00000004"]);
    assert_eq!(values(record, "epoch"), ["1700000000000"; 2]);
}

#[test]
fn wide_record_shows_its_additional_addresses() {
    let explanation = explain_one("wide_record.hex", &open(None));
    let record = &explanation.messages[0];
    assert_eq!(values(record, "address"), ["192.0.2.1:7946"]);
    assert_eq!(values(record, "further addresses"), ["of a form that a reader skips"]);
}

#[test]
fn signed_swarm_message_is_decoded() {
    let explanation = explain_one("swarm_signed_copy.hex", &open(None));
    let copy = &explanation.messages[0];
    assert_eq!(copy.name, "swarm copy");
    assert_eq!(values(copy, "certificate"), ["of the authority"]);
    let payload = copy.fields.iter().find(|field| field.name == "payload").unwrap();
    assert_eq!(payload.bytes, b"v1.2");
    assert_eq!(values(copy, "surplus"), ["10"]);
}

#[test]
fn malformed_swarm_message_is_an_error() {
    let mut bytes = vector("swarm_help.hex");
    bytes[11] = 96;
    assert!(explain(&bytes, &open(None)).remove(0).fault.unwrap().contains("swarm help"));
}

#[test]
fn encrypted_vectors_decrypt_with_their_key() {
    for (name, key) in
        [("sealed.hex", SECRET.to_owned()), ("sealed_aes.hex", format!("aes:{SECRET}"))]
    {
        let hidden = explain_one(name, &open(None));
        assert!(hidden.fault.unwrap().contains("--key-file"), "{name}");
        let explanation = explain_one(name, &with_key(&key));
        assert_eq!(explanation.fault, None, "{name}");
        assert_eq!(explanation.messages[0].name, "nack");
        assert_eq!(values(&explanation.messages[0], "nonce"), ["44332211"]);
    }
}

#[test]
fn tampered_ciphertext_is_rejected() {
    let mut bytes = vector("sealed.hex");
    *bytes.last_mut().unwrap() ^= 1;
    let explanations = explain(&bytes, &with_key(SECRET));
    assert!(explanations[0].fault.as_ref().unwrap().contains("decryption failed"));
}

#[test]
fn cluster_name_verifies_tag_and_checksum() {
    let fault = |name, bytes: &[u8]| explain(bytes, &open(Some(name))).remove(0).fault;
    let mut ping = vector("ping.hex");
    assert_eq!(fault("vectors", &ping), None);
    assert!(fault("orders", &ping).unwrap().contains("another cluster"));
    ping[12] ^= 1;
    assert!(fault("vectors", &ping).unwrap().contains("damaged"));
}

#[test]
fn consecutive_frames_are_decoded() {
    let ping = vector("ping.hex");
    let mut bytes = (ping.len() as u32).to_be_bytes().to_vec();
    bytes.extend(&ping);
    bytes.extend([0, 0, 0, 0]);
    bytes.extend([0, 0, 0, 9, 16]);
    let explanations = explain(&bytes, &open(None));
    let faults = explanations.iter().map(|explanation| explanation.fault.as_deref());
    let refused = "empty frame: the node rejected the request";
    let expected = [None, Some(refused), Some("the last 5 bytes are an incomplete frame")];
    assert_eq!(faults.collect::<Vec<_>>(), expected);
    assert_eq!(explanations[0].messages[0].name, "ping");
}

#[test]
fn key_share_hides_its_secret() {
    let text = serde_json::to_string(&explain_one("key_share.hex", &open(None))).unwrap();
    assert!(text.contains("f6d6861c") && !text.contains("0707"), "{text}");
}

#[test]
fn damaged_datagrams_name_the_fault() {
    let ping = vector("ping.hex");
    let fault = |bytes: &[u8]| explain(bytes, &open(None)).remove(0).fault.unwrap();
    assert!(fault(&ping[..ping.len() - 1]).contains("extends past the end"));
    assert!(fault(&ping[..7]).contains("too short"));
    let mut other = ping.clone();
    other[0] = 0x30;
    assert!(fault(&other).contains("unknown version 3"));
}
