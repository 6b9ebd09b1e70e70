//! Independently recomputes the test vectors' keys and hashes from the recorded frames and random values.

use super::*;

/// One section of the test vectors: the frames and named values of an exchange.
#[derive(Default)]
pub(super) struct Scene(pub(super) Vec<Value>);

impl Scene {
    pub(super) fn value(&mut self, name: &str, bytes: &[u8]) {
        self.0.push(json!({ "name": name, "hex": hex::encode(bytes) }));
    }

    pub(super) fn frame(&mut self, sent: &Sent) {
        let opcode = Opcode::from_number(sent.bytes[4]).unwrap();
        self.0.push(json!({
            "frame": format!("{opcode:?}"),
            "opcode": opcode as u8,
            "from": sent.from,
            "hex": hex::encode(&sent.bytes),
        }));
    }

    pub(super) fn draws(&mut self, who: &str, draws: &[Vec<u8>]) {
        for (n, draw) in draws.iter().enumerate() {
            self.value(&format!("random {who} {}", n + 1), draw);
        }
    }
}

/// Reads a postcard varint, and returns it with the remaining input.
pub(super) fn varint(bytes: &[u8]) -> (u64, &[u8]) {
    let (mut value, mut shift) = (0, 0);
    for (at, byte) in bytes.iter().enumerate() {
        value |= u64::from(byte & 0x7f) << shift;
        shift += 7;
        if byte & 0x80 == 0 {
            return (value, &bytes[at + 1..]);
        }
    }
    panic!("unterminated varint");
}

/// Reads a length-prefixed postcard byte string, and returns it with the remaining input.
pub(super) fn sized(bytes: &[u8]) -> (&[u8], &[u8]) {
    let (length, rest) = varint(bytes);
    rest.split_at(usize::try_from(length).unwrap())
}

pub(super) fn expand<const N: usize>(prk: &Prk, label: &str, context: &[&[u8]]) -> [u8; N] {
    *prk.expand::<purpose::TrafficKey, N>(label, context).expose()
}

pub(super) fn prk_of(key: &[u8; 32]) -> Prk {
    Prk::from_secret(&Secret::<purpose::TrafficKey>::new(*key))
}

pub(super) fn open(key: &[u8; 32], nonce: &[u8; 12], aad: &[u8], sealed: &[u8]) -> Vec<u8> {
    AeadKey::new(&Secret::<purpose::TrafficKey>::new(*key)).open(nonce, aad, sealed).unwrap()
}

pub(super) fn binding(kind: ClientKind) -> (u8, [u8; 32]) {
    match kind {
        ClientKind::Patient => (1, EXPORTER),
        ClientKind::Wearable => (0, [0; 32]),
    }
}

pub(super) fn pairing_scene(
    kind: ClientKind,
    (sent, client, gateway): (Vec<Sent>, Vec<Vec<u8>>, Vec<Vec<u8>>),
) -> Scene {
    let [start, reply, enrol, grant] = &sent[..] else { panic!("a pairing has four frames") };
    let (number, exporter) = binding(kind);
    let mut scene = Scene::default();
    scene.value("code, as text", code().to_string().as_bytes());
    scene.value("channel", &[number]);
    scene.value("exporter", &exporter);
    scene.draws("client", &client);
    scene.draws("gateway", &gateway);
    let number_of_kind = [if kind == ClientKind::Patient { 1 } else { 2 }];
    let ids = ["pair client", "pair gateway"]
        .map(|role| framed(role, &[&number_of_kind, code().selector.as_bytes()]));
    scene.value("pake identity A", &ids[0]);
    scene.value("pake identity B", &ids[1]);
    let (pake, message) =
        Pake::start_a(&mut ReplayRng(client[0].clone()), code().password.expose(), &ids[0], &ids[1]);
    assert!(start.body().ends_with(&message));
    let key = pake.finish(sized(reply.body()).0).unwrap();
    scene.frame(start);
    scene.frame(reply);
    scene.value("pake key", key.expose());
    let th = sha256("pair th", &[start.body(), reply.body(), &exporter, &[number]]);
    scene.value("pair th", &th);
    let prk = Prk::extract(&th, &[key.expose()]);
    let confirm: [u8; 32] = expand(&prk, "pair confirm", &[&th]);
    let c2g: [u8; 32] = expand(&prk, "pair c2g", &[&th]);
    let g2c: [u8; 32] = expand(&prk, "pair g2c", &[&th]);
    scene.value("pair confirm", &confirm);
    scene.value("pair c2g", &c2g);
    scene.value("pair g2c", &g2c);
    scene.frame(enrol);
    let (tag, sealed) = enrol.body().split_at(32);
    let confirm = Secret::<purpose::MacKey>::new(confirm);
    assert_eq!(tag, crypto::mac(&confirm, "pair confirm c", &[&th, sealed]));
    scene.value("PAIR_ENROL opened", &open(&c2g, &[0; 12], &th, sealed));
    scene.frame(grant);
    scene.value("PAIR_GRANT opened", &open(&g2c, &[0; 12], &th, grant.body()));
    scene
}

/// The ID and keys derived for a session.
pub(super) struct Keys {
    pub(super) session: [u8; 16],
    pub(super) confirm: [u8; 32],
    pub(super) wrap: [u8; 32],
    pub(super) resume: [u8; 32],
    pub(super) c2g: [u8; 32],
    pub(super) g2c: [u8; 32],
}

pub(super) fn session_keys(scene: &mut Scene, prk: &Prk, th: &[u8; 32]) -> Keys {
    let keys = Keys {
        session: expand(prk, "session id", &[th]),
        confirm: expand(prk, "confirm g", &[th]),
        wrap: expand(prk, "group wrap", &[th]),
        resume: expand(prk, "resume", &[th]),
        c2g: expand(prk, "c2g", &[th]),
        g2c: expand(prk, "g2c", &[th]),
    };
    scene.value("session id", &keys.session);
    let named = [
        ("confirm g", &keys.confirm),
        ("group wrap", &keys.wrap),
        ("resume", &keys.resume),
        ("c2g", &keys.c2g),
        ("g2c", &keys.g2c),
    ];
    for (name, key) in named {
        scene.value(name, key);
    }
    keys
}

/// A suite's cipher. It uses as much of a 32-byte key and 16-byte nonce as it needs; each prefix equals HKDF's output
/// for that length.
#[derive(Clone, Copy)]
pub(super) enum Sealing {
    AesGcm,
    Ascon,
}

impl Sealing {
    pub(super) const fn of(suite: Suite) -> Self {
        match suite {
            Suite::Ascon => Self::Ascon,
            _ => Self::AesGcm,
        }
    }

    pub(super) fn key(self, expanded: &[u8; 32]) -> &[u8] {
        match self {
            Self::AesGcm => expanded,
            Self::Ascon => &expanded[..16],
        }
    }

    pub(super) fn open(self, expanded: &[u8; 32], nonce: &[u8; 16], aad: &[u8], sealed: &[u8]) -> Vec<u8> {
        match self {
            Self::AesGcm => open(expanded, nonce.first_chunk().unwrap(), aad, sealed),
            Self::Ascon => {
                let key = Secret::<purpose::TrafficKey, 16>::new(*expanded.first_chunk().unwrap());
                AeadKey::ascon(&key).open(nonce, aad, sealed).unwrap()
            }
        }
    }

    /// XORs the sequence number into the end of the nonce.
    pub(super) fn count(self, nonce: &mut [u8; 16], sequence: u64) {
        let from = match self {
            Self::AesGcm => 4,
            Self::Ascon => 8,
        };
        for (byte, counted) in nonce[from..].iter_mut().zip(sequence.to_be_bytes()) {
            *byte ^= counted;
        }
    }
}

/// Independently decrypts the records of one direction of a session.
pub(super) struct Records {
    pub(super) aead: Sealing,
    pub(super) secret: [u8; 32],
    pub(super) sequence: u64,
    pub(super) session: [u8; 16],
}

impl Records {
    pub(super) const fn new(aead: Sealing, secret: [u8; 32], session: [u8; 16]) -> Self {
        Self { aead, secret, sequence: 0, session }
    }

    pub(super) fn open(&mut self, bytes: &[u8]) -> Vec<u8> {
        let prk = prk_of(&self.secret);
        let (key, mut nonce): ([u8; 32], [u8; 16]) =
            (expand(&prk, "record key", &[]), expand(&prk, "record iv", &[]));
        self.aead.count(&mut nonce, self.sequence);
        let aad = [&[VERSION, bytes[4]][..], &bytes[..4], &self.session].concat();
        let plaintext = self.aead.open(&key, &nonce, &aad, &bytes[HEADER_LEN..]);
        self.sequence += 1;
        if bytes[4] == Opcode::KeyUpdate as u8 {
            (self.secret, self.sequence) = (expand(&prk, "key update", &[]), 0);
        }
        plaintext
    }
}

pub(super) fn login_scene(
    suite: Suite,
    (sent, client, gateway): (Vec<Sent>, Vec<Vec<u8>>, Vec<Vec<u8>>),
) -> (Scene, Keys, Records, Records) {
    let [hello, reply, proof, confirmation] = &sent[..] else { panic!("a login has four frames") };
    let (number, exporter) = binding(suite.kind());
    let mut scene = Scene::default();
    scene.value("channel", &[number]);
    scene.value("exporter", &exporter);
    scene.draws("client", &client);
    scene.draws("gateway", &gateway);
    scene.frame(hello);
    scene.frame(reply);
    let (share, rest) = sized(&reply.body()[33..]);
    let (_, sealed) = varint(rest);
    let clear = &reply.body()[..reply.body().len() - sealed.len()];
    let (point, ciphertext) = share.split_at_checked(32).unwrap();
    let shared = match suite {
        Suite::Patient => {
            let own = elgamal::kem::Ephemeral::generate(&mut ReplayRng(client[0].clone()));
            vec![own.agree(share).unwrap().expose().to_vec()]
        }
        Suite::Wearable | Suite::Ascon => {
            let own = exchange::Ephemeral::generate(&mut ReplayRng(client[0].clone()));
            vec![own.agree(share).unwrap().expose().to_vec()]
        }
        Suite::Hybrid => {
            let own = exchange::Ephemeral::generate(&mut ReplayRng(client[0].clone()));
            let seed = ml_kem::Ephemeral::generate(&mut ReplayRng(client[1].clone()));
            let secrets = [own.agree(point).unwrap(), seed.decapsulate(ciphertext).unwrap()];
            secrets.iter().map(|secret| secret.expose().to_vec()).collect()
        }
    };
    for secret in &shared {
        scene.value("shared secret", secret);
    }
    let th1 = sha256("th1", &[&[suite.number()], &[number], hello.body(), clear]);
    scene.value("TH1", &th1);
    let inputs: Vec<&[u8]> = shared.iter().map(Vec::as_slice).chain([&exporter[..]]).collect();
    let prk1 = Prk::extract(&th1, &inputs);
    let aead = Sealing::of(suite);
    let [g2c, c2g, mac_g, mac_c]: [[u8; 32]; 4] =
        ["hs g2c", "hs c2g", "mac g", "mac c"].map(|label| expand(&prk1, label, &[&th1]));
    for (name, key) in
        [("hs g2c", aead.key(&g2c)), ("hs c2g", aead.key(&c2g)), ("mac g", &mac_g), ("mac c", &mac_c)]
    {
        scene.value(name, key);
    }
    scene.value("HELLO_REPLY opened", &aead.open(&g2c, &[0; 16], &th1, sealed));
    let th2 = sha256("th2", &[&th1, sealed]);
    scene.value("TH2", &th2);
    scene.frame(proof);
    scene.value("KEY_VERIFICATION of the client opened", &aead.open(&c2g, &[0; 16], &th2, proof.body()));
    let th3 = sha256("th3", &[&th2, proof.body()]);
    scene.value("TH3", &th3);
    let keys = session_keys(&mut scene, &prk1.chain(&th3), &th3);
    let (from_client, mut from_gateway) =
        (Records::new(aead, keys.c2g, keys.session), Records::new(aead, keys.g2c, keys.session));
    scene.frame(confirmation);
    let plaintext = from_gateway.open(&confirmation.bytes);
    let confirm = Secret::<purpose::ConfirmKey>::new(keys.confirm);
    assert_eq!(plaintext, crypto::mac(&confirm, "confirm g", &[&th3]));
    scene.value("KEY_VERIFICATION of the gateway opened", &plaintext);
    (scene, keys, from_client, from_gateway)
}

pub(super) fn resume_scene(
    kind: ClientKind,
    ticket_key: &[u8; 32],
    (sent, client, gateway): (Vec<Sent>, Vec<Vec<u8>>, Vec<Vec<u8>>),
) -> (Scene, Keys) {
    let [resume, reply] = &sent[..] else { panic!("a resumption has two frames") };
    let (number, exporter) = binding(kind);
    let mut scene = Scene::default();
    scene.value("PSK", ticket_key);
    scene.draws("client", &client);
    scene.draws("gateway", &gateway);
    scene.frame(resume);
    scene.frame(reply);
    let psk = || Secret::<purpose::ResumeKey>::new(*ticket_key);
    let (authenticated, tag) = resume.body().split_last_chunk::<32>().unwrap();
    assert_eq!(*tag, crypto::mac(&psk(), "resume c", &[authenticated, &exporter]));
    let (clear, tag) = reply.body().split_last_chunk::<32>().unwrap();
    let th = sha256("resume th", &[&[number], resume.body(), clear]);
    scene.value("resume th", &th);
    assert_eq!(*tag, crypto::mac(&psk(), "resume g", &[&th]));
    let own = exchange::Ephemeral::generate(&mut ReplayRng(client[0].clone()));
    let shared = own.agree(&clear[32..64]).unwrap();
    scene.value("shared secret", shared.expose());
    let prk = Prk::extract(&th, &[ticket_key, shared.expose(), &exporter]);
    let keys = session_keys(&mut scene, &prk, &th);
    (scene, keys)
}
