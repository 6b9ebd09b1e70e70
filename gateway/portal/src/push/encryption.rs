//! Encrypts a push message for a browser (RFC 8291), and identifies the gateway to its push service (VAPID, RFC 8292).

use aws_lc_rs::{
    aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    agreement::{ECDH_P256, PrivateKey, UnparsedPublicKey, agree},
    error::Unspecified,
    hkdf::{HKDF_SHA256, Salt},
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use protocol::{portal::Subscription, time::UnixMillis};
use serde_json::json;
use zeroize::Zeroizing;

/// The RFC allows 3,993 bytes, but services that relay messages, such as Firefox's for Android, accept less.
pub(super) const MAX_PLAINTEXT: usize = 2_800;
const RECORD_SIZE: u32 = 4_096;
const HOUR_MS: u64 = 3_600_000;

/// Encrypts a message with a new key and salt. Fails if the subscription's key is invalid.
pub(super) fn encrypt(to: &Subscription, plaintext: &[u8]) -> Result<Vec<u8>, Unspecified> {
    encrypt_with(to, plaintext, &PrivateKey::generate(&ECDH_P256)?, host::entropy::random_bytes())
}

fn encrypt_with(
    to: &Subscription,
    plaintext: &[u8],
    own: &PrivateKey,
    salt: [u8; 16],
) -> Result<Vec<u8>, Unspecified> {
    let own_public = own.compute_public_key()?;
    let info = [b"WebPush: info\0", to.public_key.as_slice(), own_public.as_ref()].concat();
    let browser = UnparsedPublicKey::new(&ECDH_P256, &to.public_key);
    let secret = agree(own, browser, Unspecified, |shared| derive(&to.auth, shared, &info))?;
    let key = derive(&salt, &*secret, b"Content-Encoding: aes128gcm\0")?;
    let nonce = derive(&salt, &*secret, b"Content-Encoding: nonce\0")?;
    let (key, nonce) = key.first_chunk::<16>().zip(nonce.first_chunk()).ok_or(Unspecified)?;
    // The byte 2 marks the last record.
    let mut record = [plaintext, &[2]].concat();
    let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, key)?);
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(*nonce), Aad::empty(), &mut record)?;
    Ok([&salt[..], &RECORD_SIZE.to_be_bytes(), &[65], own_public.as_ref(), &record].concat())
}

/// One block of HKDF-SHA-256. A shorter output is a prefix of it.
fn derive(salt: &[u8], secret: &[u8], info: &[u8]) -> Result<Zeroizing<[u8; 32]>, Unspecified> {
    let mut output = Zeroizing::new([0; 32]);
    Salt::new(HKDF_SHA256, salt).extract(secret).expand(&[info], HKDF_SHA256)?.fill(&mut *output)?;
    Ok(output)
}

/// The key to which phones' subscriptions are restricted.
#[derive(Debug)]
pub(super) struct Vapid {
    key: EcdsaKeyPair,
    /// The public key in base64url.
    pub(super) public: String,
}

impl Vapid {
    /// Returns a new key in PKCS#8.
    pub(super) fn generate() -> Result<Zeroizing<Vec<u8>>, Unspecified> {
        Ok(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING)?.to_pkcs8v1()?.as_ref().to_vec().into())
    }

    pub(super) fn from_pkcs8(key: &[u8]) -> Result<Self, Unspecified> {
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key)?;
        Ok(Self { public: URL_SAFE_NO_PAD.encode(key.public_key()), key })
    }

    /// The hour by which a token is cached. Apple asks senders not to make tokens more often.
    pub(super) const fn period(now: UnixMillis) -> u64 {
        now.0 / HOUR_MS
    }

    /// The `Authorization` header for the push service at `audience`. It expires 12 hours after its period begins.
    pub(super) fn authorization(
        &self,
        audience: &str,
        subject: &str,
        period: u64,
    ) -> Result<String, Unspecified> {
        let claims = json!({"aud": audience, "exp": (period + 12) * 3_600, "sub": subject}).to_string();
        let signed =
            [r#"{"typ":"JWT","alg":"ES256"}"#, &claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes())?;
        Ok(format!("vapid t={signed}.{}, k={}", URL_SAFE_NO_PAD.encode(signature), self.public))
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{self, ECDSA_P256_SHA256_FIXED};

    use super::*;

    fn decode(text: &str) -> Vec<u8> {
        URL_SAFE_NO_PAD.decode(text).unwrap()
    }

    /// The test vector of RFC 8291, section 5.
    #[test]
    fn encryption_matches_the_rfc_example() {
        let to = Subscription {
            endpoint: String::new(),
            public_key: decode(
                "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4",
            ),
            auth: decode("BTBZMqHH6r4Tts7J_aSIgg").try_into().unwrap(),
        };
        let own =
            PrivateKey::from_private_key(&ECDH_P256, &decode("yfWPiYE-n46HLnH0KqZOF1fJJU3MYrct3AELtAQ-oRw"))
                .unwrap();
        let salt = decode("DGv6ra1nlYgDCS1FRnbzlw").try_into().unwrap();
        let message = encrypt_with(&to, b"When I grow up, I want to be a watermelon", &own, salt).unwrap();
        let expected = "DGv6ra1nlYgDCS1FRnbzlwAAEABBBP4z9KsN6nGRTbVYI_c7VJSPQTBtkgcy27mlmlMoZIIgDll6e3vCYLocInmYWAmS6TlzAC8wEqKK6PBru3jl7A_yl95bQpu6cVPTpK4Mqgkf1CXztLVBSt2Ks3oZwbuwXPXLWyouBWLVWGNWQexSgSxsj_Qulcy4a-fN";
        assert_eq!(URL_SAFE_NO_PAD.encode(message), expected);
        assert_eq!(encrypt(&to, &[b' '; MAX_PLAINTEXT]).unwrap().len(), MAX_PLAINTEXT + 103);
        assert!(encrypt(&Subscription { public_key: vec![4; 65], ..to }, b"").is_err());
    }

    #[test]
    fn token_is_signed_for_one_service_and_expires_within_a_day() {
        let vapid = Vapid::from_pkcs8(&Vapid::generate().unwrap()).unwrap();
        let period = Vapid::period(UnixMillis(2 * HOUR_MS - 1));
        let header =
            vapid.authorization("https://push.example", "https://app.clinic.example", period).unwrap();
        let (token, key) = header.strip_prefix("vapid t=").unwrap().split_once(", k=").unwrap();
        let (signed, signature) = token.rsplit_once('.').unwrap();
        let key = signature::UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, decode(key));
        key.verify(signed.as_bytes(), &decode(signature)).unwrap();
        let claims: serde_json::Value =
            serde_json::from_slice(&decode(signed.split_once('.').unwrap().1)).unwrap();
        assert_eq!(
            claims,
            json!({"aud": "https://push.example", "exp": 13 * 3_600, "sub": "https://app.clinic.example"})
        );
    }
}
