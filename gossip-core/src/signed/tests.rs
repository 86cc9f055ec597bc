//! Identities and signatures by themselves, and the bytes of a signed record.

use std::format;

use super::*;
use crate::wire::Rest;
use crate::wire::vector::check_written;
use crate::{Address, Epoch};

fn identity(byte: u8) -> Identity {
    Identity::new([byte; 32])
}

fn proofs(identity: Identity) -> Proofs {
    Proofs::new(identity, HashKey::of_signed_cluster("vectors"), HashKey::new(1, 2))
}

#[test]
fn debug_output_hides_secret() {
    let identity = identity(7);
    assert_eq!(format!("{identity:?}"), format!("Identity({})", identity.id()));
    assert!(!format!("{:?}", proofs(identity)).contains("7, 7, 7"));
}

#[test]
fn signature_covers_statement_cluster_fields_and_data() {
    let known = proofs(identity(7));
    let key = known.identity.public_key();
    let signature = known.sign(Statement::Key, &(1u8, 2u8), b"data");
    let is_valid = |cluster: &str, statement, fields: (u8, u8), data: &[u8]| {
        let cluster = HashKey::of_signed_cluster(cluster).to_bytes();
        is_valid(&key, &signed_bytes(cluster, statement, &fields, &digest(data)), &signature)
    };
    assert!(is_valid("vectors", Statement::Key, (1, 2), b"data"));
    assert!(!is_valid("other", Statement::Key, (1, 2), b"data"));
    assert!(!is_valid("vectors", Statement::Claim, (1, 2), b"data"));
    assert!(!is_valid("vectors", Statement::Key, (1, 3), b"data"));
    assert!(!is_valid("vectors", Statement::Key, (1, 2), b"date"));
}

#[test]
fn admits_only_listed_or_certified_nodes() {
    let authority = identity(1);
    let node = identity(7);
    let admits = |node: Identity| proofs(node).admits_itself();
    assert!(admits(node.clone()));
    assert!(admits(node.clone().admit(Admission::Listed(Vec::from([node.id()])))));
    assert!(!admits(node.clone().admit(Admission::Listed(Vec::from([authority.id()])))));
    let strict = node.clone().admit(Admission::Certified(authority.public_key()));
    assert!(!admits(strict.clone()));
    assert!(admits(strict.clone().certified(authority.certify("vectors", node.id()))));
    assert!(!admits(strict.clone().certified(authority.certify("other", node.id()))));
    assert!(!admits(strict.clone().certified(authority.certify("vectors", authority.id()))));
    assert!(!admits(strict.certified(node.certify("vectors", node.id()))));
}

/// Without an authority a node cannot tell which of two certificates is valid.
#[test]
fn unverified_certificate_does_not_replace_the_known_one() {
    let authority = identity(1);
    let member = identity(7);
    let id = member.id();
    let certificate = authority.certify("vectors", id);
    let rules = [
        Admission::Anyone,
        Admission::Listed(Vec::from([id])),
        Admission::Certified(authority.public_key()),
    ];
    for admission in rules {
        let mut known = proofs(identity(8).admit(admission));
        let mut hear = |number: u8, certificate: Option<&Certificate>| {
            let signature = proofs(member.clone()).sign(Statement::Claim, &number, &[]);
            let proof = RecordProof::write(&signature, &member.public_key(), certificate);
            let proof = RecordProof::read(&proof).unwrap();
            let heard = known.check_claim(Instant::ORIGIN, id, &number, &[], &proof);
            assert_eq!(heard, Ok(()), "{number}");
            RecordProof::read(&known.proof_bytes(&id, &[])).unwrap().certificate()
        };
        assert_eq!(hear(1, Some(&certificate)), Some(certificate));
        assert_eq!(hear(2, Some(&Certificate([9; 64]))), Some(certificate));
        assert_eq!(hear(3, None), Some(certificate));
    }
}

#[test]
fn keeps_the_suspicion_signatures_with_the_smallest_short_ids() {
    let mut known = proofs(identity(7));
    let id = known.identity.id();
    let mut incarnation = Incarnation::default();
    known.sign_claim(Instant::ORIGIN, &(), &[]);
    for short in [9, 5, 7, 5, 1, 8, 3] {
        known.add_accuser(&id, incarnation, ShortId(short), [short as u8; 64]);
    }
    let kept = |known: &Proofs, incarnation| {
        let held =
            (0..10).filter(|short| known.has_accuser_signature(&id, incarnation, ShortId(*short)));
        held.collect::<Vec<_>>()
    };
    assert_eq!(kept(&known, incarnation), [1, 3, 5, 7]);
    incarnation.number = 1;
    known.add_accuser(&id, incarnation, ShortId(4), [4; 64]);
    assert_eq!(kept(&known, incarnation), [4]);
}

#[test]
fn vector_signed_record() {
    let mut known = proofs(identity(7));
    let id = known.identity.id();
    let incarnation = Incarnation {
        epoch: Epoch::new(1_700_000_000_000).unwrap(),
        nonce: 0xa4a3_a2a1,
        number: 0,
    };
    let address = "192.0.2.1:7946".parse::<core::net::SocketAddr>().unwrap().canonical();
    let phase = 0u8;
    let versions = [0u8, 4];
    let claim = (incarnation, phase, versions, address);
    known.sign_claim(Instant::ORIGIN, &claim, b"zone=b");
    let cluster = HashKey::of_signed_cluster("vectors");
    let proof = known.proof_bytes(&id, &[]);
    let record = (0u8, 0u8, id, claim, crate::wire::Bytes(b"zone=b"), false, Rest(&proof));
    let vector = include_str!("../../tests/vectors/signed_record.hex");
    check_written(vector, cluster.mark(), cluster.short(&id), |writer| {
        assert!(writer.put(0x20, &record));
    });
}
