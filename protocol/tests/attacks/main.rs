//! Tests against attacks that broke public implementations of the laboratory protocol, and against standard attacks on
//! authenticated key exchange.
//!
//! Each attack first succeeds against a deliberately weak model. It is then repeated with one defence enabled at a
//! time, to find those that suffice on their own. Finally, it must fail against Vitalward's real endpoints.
//!
//! | attack | test | defences that suffice on their own |
//! |---|---|---|
//! | (5) decryption oracle for session secrets | `attack_5_*` | confirmation by hash; ephemeral shares; a MAC keyed with the secret |
//! | (6) impostor with their own key | `attack_6_impostor_*` | keys pinned by ID |
//! | (6) login relayed under another name | `attack_6_renamed_*` | keys pinned by ID; signed names; a MAC keyed with the secret |
//! | (7) replayed opcode 10 | `attack_7_*` | signed gateway nonce; nonce cache |
//! | (8) broadcast forged by a member | `attack_8_member_*` | signed content |
//! | (8) constant group key | `attack_8_constant_*` | a new key at every join and leave |
//! | (9) opcode 60 from another connection | `attack_9_*` | a MAC; ending only the sender's session |
//! | (9) injected opcode 60 | `attack_9_*` | a MAC |
//! | (10) two messages in one read | `attack_10_*` | length framing |
//! | (11) peer chooses g = 1 or p = y - 1 | `attack_11_degenerate_*` | fixed or validated p and g |
//! | (11) peer chooses g = y | `attack_11_chosen_*` | fixed p and g |
//! | key substitution by copying a public key | `copied_public_key_*` | signed names; a MAC; proof of possession |
//! | key substitution by a chosen generator | `chosen_generator_*` | signed names and key; a MAC; fixed p and g |
//! | y = 1 | `neutral_key_*` | key validation at enrolment |
//! | suite list downgrade | `login::downgrade_*` | whole HELLO signed; suite fixed by the credential |
//! | downgrade from the post-quantum suite | `suites::*` | whole HELLO signed; share length checked; keys derived from both secrets |
//! | transcript truncation | `login::truncated_*`, `login::shifted_*` | whole HELLO signed; length prefixes in the hash |
//! | last message withheld | `login::interrupted_*` | the client waits for confirmation |
//! | identity misbinding | `login::misbinding_*` | a MAC; encrypted proofs; signed peer name (one direction) |
//! | small-order or out-of-range shares | `login::small_order_*` | range check; signed shares |
//! | login reflection | `login::reflected_*` | roles in labels; both nonces in the MAC |
//! | reflected, repeated or dropped records | `records::*` | a key per direction; sequence numbers; authenticated disconnect |
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "test helpers may panic")]

#[path = "../common/mod.rs"]
mod common;
mod lab;
mod laboratory;
mod login;
mod records;
mod suites;

/// A defence's name and the function that enables it.
type Switch<R> = (&'static str, fn(&mut R));

/// Returns the defences that each stop an attack on their own. Asserts that the attack works against `base` and fails
/// with all defences enabled.
fn stopped_by<R: Copy>(each: &[Switch<R>], base: R, works: impl Fn(R) -> bool) -> Vec<&'static str> {
    let with = |switches: &[Switch<R>]| {
        let mut rules = base;
        switches.iter().for_each(|(_, switch)| switch(&mut rules));
        rules
    };
    assert!(works(base), "the attack must work without defences");
    assert!(!works(with(each)), "all defences together must stop the attack");
    each.iter().filter(|switch| !works(with(&[**switch]))).map(|(name, _)| *name).collect()
}
