//! Attack (4): if the private key x and nonce k are much shorter than the group order (a common shortcut for speed),
//! one signature reveals x. Vitalward draws both from all of [1, q-1]. `vectors/lattice.py` covers more sizes.

use num_bigint::{BigInt, BigUint, Sign};
use rand_chacha::rand_core::Rng;
use vitalward_crypto::elgamal::{SigningKey, params};

use super::{ALL, Group, ROLE, fixed::Fixed, key, number, one, pair, private, rng, scalar};

/// Returns x from the shortest solution (x, k) of k s + x r = h modulo the order. This is the private key if x and k
/// are both short.
fn shortest_x(group: &Group, h: &BigUint, (r, s): &(BigUint, BigUint)) -> BigUint {
    let order = BigInt::from(group.q.clone());
    let inverse = s.modinv(&group.q).unwrap();
    let solution = [BigInt::ZERO, (h * &inverse % &group.q).into()];
    let mut u = [BigInt::ZERO, order.clone()];
    let mut v = [BigInt::from(1), -BigInt::from(r * inverse % &group.q)];
    // Gaussian lattice reduction: u and v become the shortest basis of the solutions of k s + x r = 0.
    while dot(&u, &u) > dot(&v, &v) {
        std::mem::swap(&mut u, &mut v);
        let times = nearest(&dot(&u, &v), &dot(&u, &u));
        v = minus(&v, &times, &u);
    }
    let determinant = &u[0] * &v[1] - &u[1] * &v[0];
    let a = nearest(&(&solution[0] * &v[1] - &solution[1] * &v[0]), &determinant);
    let b = nearest(&(&u[0] * &solution[1] - &u[1] * &solution[0]), &determinant);
    let [x, _] = minus(&minus(&solution, &a, &u), &b, &v);
    (((x % &order) + &order) % &order).to_biguint().unwrap()
}

fn dot(a: &[BigInt; 2], b: &[BigInt; 2]) -> BigInt {
    &a[0] * &b[0] + &a[1] * &b[1]
}

fn minus(a: &[BigInt; 2], times: &BigInt, b: &[BigInt; 2]) -> [BigInt; 2] {
    [&a[0] - times * &b[0], &a[1] - times * &b[1]]
}

/// Divides and rounds to the nearest integer.
fn nearest(numerator: &BigInt, denominator: &BigInt) -> BigInt {
    let negative = (numerator.sign() == Sign::Minus) != (denominator.sign() == Sign::Minus);
    let (n, d) = (numerator.magnitude(), denominator.magnitude());
    let rounded = BigInt::from((n * 2u32 + d) / (d * 2u32));
    if negative { -rounded } else { rounded }
}

fn draw(bits: usize, rng: &mut impl Rng) -> BigUint {
    let mut bytes = vec![0; bits / 8];
    rng.fill_bytes(&mut bytes);
    BigUint::from_bytes_be(&bytes)
}

#[test]
fn attack_4_short_key_and_nonce_reveal_the_key() {
    let mut rng = rng();
    let mut works = |group: &Group, x_bits, k_bits| {
        let (x, k) = (draw(x_bits, &mut rng), draw(k_bits, &mut rng));
        let signature = ALL.sign(group, &x, b"message", &k);
        let h = ALL.hash(group, &group.g.modpow(&x, &group.p), &signature.0, b"message");
        shortest_x(group, &h, &signature) == x
    };
    // The attack succeeds even though these signatures use all the other defences.
    for bits in [160, 256, 1_024, 1_520] {
        assert!(works(&Group::safe_prime(), bits, bits), "{bits}");
    }
    assert!(works(&Group::ours(), 120, 120), "a short key and nonce also break the production group");
    for (x_bits, k_bits) in [(3_064, 256), (256, 3_064), (3_064, 3_064)] {
        assert!(!works(&Group::safe_prime(), x_bits, k_bits), "a full-size key or nonce stops the attack");
    }
    assert!(!works(&Group::ours(), 248, 248));

    let (group, key) = (Group::ours(), key());
    let y = BigUint::from_bytes_be(&key.verifying_key().to_bytes());
    for n in 0..16 {
        let signature = pair(&key.sign(ROLE, b"", &[n], &mut rng));
        let h = ALL.hash(&group, &y, &signature.0, &[n]);
        assert_ne!(shortest_x(&group, &h, &signature), private(&key));
    }
}

#[test]
fn attack_4_keys_and_nonces_are_uniform() {
    const DRAWS: usize = 512;
    let (group, mut rng) = (Group::ours(), rng());
    let (mut keys, mut nonces) = ([0; 8], [0; 8]);
    let eighth = |value: &BigUint| usize::try_from(value * 8u32 / &group.q).unwrap();
    for _ in 0..DRAWS {
        let key = SigningKey::generate(&mut rng);
        let (x, y) = (private(&key), BigUint::from_bytes_be(&key.verifying_key().to_bytes()));
        let (r, s) = pair(&key.sign(ROLE, b"", b"message", &mut rng));
        let h = ALL.hash(&group, &y, &r, b"message");
        let k = (h + &group.q - &x * &r % &group.q) * s.modinv(&group.q).unwrap() % &group.q;
        keys[eighth(&x)] += 1;
        nonces[eighth(&k)] += 1;
    }
    // Test uniformity over eight equal parts of [1, q-1]: chi-squared with 7 degrees of freedom exceeds 24.3 only once
    // in a thousand. Reducing 256 bits modulo q would give about 70, and numbers one bit short about 250.
    let expected = DRAWS / 8;
    for counted in [keys, nonces] {
        let squares: usize = counted.iter().map(|n| usize::abs_diff(*n, expected).pow(2)).sum();
        assert!(squares * 10 < 243 * expected, "{counted:?}");
    }
}

/// Key generation must accept 1 and q - 1, and retry rather than reduce values outside that range.
#[test]
fn attack_4_key_generation_retries_out_of_range_values() {
    let q = number(params::Q);
    for bound in [one(), &q - 1u32] {
        let beyond = [BigUint::ZERO, q.clone(), &q + 1u32, (one() << 256) - 1u32];
        let drawn = beyond.iter().chain([&bound]).flat_map(scalar).collect::<Vec<_>>();
        let mut generator = Fixed(&drawn);
        assert_eq!(private(&SigningKey::generate(&mut generator)), bound);
        assert!(generator.0.is_empty());
    }
}
