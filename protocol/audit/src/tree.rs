//! An RFC 6962 Merkle tree over externally stored hashes.
//!
//! `ct-merkle` selects the nodes of a proof and verifies proofs. This module computes those nodes from complete
//! subtrees, which never change and so are stored once. Leaves are numbered from 1, like journal rows.

use ct_merkle::{
    ConsistencyProof, InclusionProof, RootHash, indices_for_consistency_proof, indices_for_inclusion_proof,
};
use sha2::{Digest, Sha256};

use crate::Head;

#[doc(hidden)] // Former names, kept for backward compatibility.
pub use self::MAX_LEAVES as MOST;

/// A SHA-256 digest.
pub type Hash = [u8; 32];

/// The maximum number of leaves. Node indices would overflow in a larger tree.
pub const MAX_LEAVES: u64 = 1 << 62;

/// Storage for the root hashes of complete subtrees.
pub trait Subtrees {
    /// The error returned when a subtree cannot be read.
    type Error;

    /// Returns the root of the `2^level` leaves that end with leaf `last`.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    fn subtree(&self, last: u64, level: u32) -> Result<Hash, Self::Error>;

    /// Returns the hashes to store with leaf `n`: the roots of all subtrees that it completes, lowest level first.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    fn completed(&self, n: u64, leaf: Hash) -> Result<Vec<Hash>, Self::Error> {
        let (mut hashes, mut right) = (vec![leaf], leaf);
        for level in 0..n.max(1).trailing_zeros() {
            right = parent(&self.subtree(n - (1 << level), level)?, &right);
            hashes.push(right);
        }
        Ok(hashes)
    }

    /// Returns the compact form of the tree of the first `size` leaves.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    fn frontier(&self, size: u64) -> Result<Frontier, Self::Error> {
        Ok(Frontier { size, peaks: peaks(self, 0, size)? })
    }

    /// Returns the inclusion proof for leaf `n` in the tree of `size` leaves. It is empty if `n` is out of range.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    fn inclusion(&self, n: u64, size: u64) -> Result<Vec<u8>, Self::Error> {
        if !is_within(n, size) {
            return Ok(Vec::new());
        }
        nodes(self, &indices_for_inclusion_proof(size, n - 1), size)
    }

    /// Returns the proof that the tree of `size` leaves extends the tree of `since` leaves. It is empty if `since` is
    /// out of range.
    ///
    /// # Errors
    /// Fails if the storage cannot be read.
    fn consistency(&self, since: u64, size: u64) -> Result<Vec<u8>, Self::Error> {
        if !is_within(since, size) {
            return Ok(Vec::new());
        }
        nodes(self, &indices_for_consistency_proof(since, size - since), size)
    }
}

/// A Merkle tree reduced to the roots of its largest complete subtrees, which suffice to compute its root and append
/// leaves.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frontier {
    size: u64,
    peaks: Vec<Hash>,
}

impl Frontier {
    /// Decodes the output of [`Self::to_bytes`]. Returns `None` if the number of hashes does not match `size`.
    #[must_use]
    pub fn from_bytes(size: u64, bytes: &[u8]) -> Option<Self> {
        let (peaks, rest) = bytes.as_chunks();
        let fits = size < MAX_LEAVES && rest.is_empty() && peaks.len() == size.count_ones() as usize;
        fits.then(|| Self { size, peaks: peaks.to_vec() })
    }

    /// Concatenates the subtree roots from left to right.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.peaks.concat()
    }

    /// The number of leaves.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// The tree's root hash.
    #[must_use]
    pub fn root(&self) -> Hash {
        root_of_peaks(&self.peaks)
    }

    /// Appends a leaf and returns the roots of the subtrees that it completes, like [`Subtrees::completed`].
    pub fn push(&mut self, leaf: Hash) -> Vec<Hash> {
        self.size += 1;
        let (mut hashes, mut right) = (vec![leaf], leaf);
        for _ in 0..self.size.trailing_zeros() {
            right = parent(&self.peaks.pop().unwrap_or_default(), &right);
            hashes.push(right);
        }
        self.peaks.push(right);
        hashes
    }
}

/// Computes an entry's leaf hash.
#[must_use]
pub fn leaf(entry: &[u8]) -> Hash {
    Sha256::new_with_prefix([0]).chain_update(entry).finalize().into()
}

/// Whether `path` proves that `entry` is at position `n` in the tree of `head`.
#[must_use]
pub fn includes(head: &Head, n: u64, entry: &[u8], path: &[u8]) -> bool {
    is_within(n, head.size)
        && InclusionProof::try_from_bytes(path.to_vec())
            .is_ok_and(|path| root_of(head).verify_inclusion(&entry, n - 1, &path).is_ok())
}

/// Whether `proof` shows that the tree of `new` is an append-only extension of the tree of `old`.
#[must_use]
pub fn continues(old: &Head, new: &Head, proof: &[u8]) -> bool {
    old.size == 0
        || is_within(old.size, new.size)
            && ConsistencyProof::try_from_bytes(proof.to_vec())
                .is_ok_and(|proof| root_of(new).verify_consistency(&root_of(old), &proof).is_ok())
}

const fn is_within(n: u64, size: u64) -> bool {
    0 < n && n <= size && size <= MAX_LEAVES
}

fn root_of(head: &Head) -> RootHash<Sha256> {
    RootHash::new(head.root.into(), head.size)
}

fn parent(left: &Hash, right: &Hash) -> Hash {
    Sha256::new_with_prefix([1]).chain_update(left).chain_update(right).finalize().into()
}

fn root_of_peaks(peaks: &[Hash]) -> Hash {
    let root = peaks.iter().rev().copied().reduce(|right, left| parent(&left, &right));
    root.unwrap_or_else(|| Sha256::digest([]).into())
}

/// Returns the roots of the complete subtrees that cover leaves `after + 1` to `last`.
fn peaks<S: Subtrees + ?Sized>(tree: &S, mut after: u64, last: u64) -> Result<Vec<Hash>, S::Error> {
    let mut peaks = Vec::new();
    while let Some(level) = (last - after).checked_ilog2() {
        after += 1 << level;
        peaks.push(tree.subtree(after, level)?);
    }
    Ok(peaks)
}

/// Concatenates the hashes of the given nodes. `ct-merkle` numbers leaves and parents from left to right (RFC 9420,
/// appendix C).
fn nodes<S: Subtrees + ?Sized>(tree: &S, nodes: &[u64], size: u64) -> Result<Vec<u8>, S::Error> {
    let mut bytes = Vec::with_capacity(nodes.len() * 32);
    for node in nodes {
        let width = 1 << node.trailing_ones();
        let after = (node + 1 - width) / 2;
        bytes.extend(root_of_peaks(&peaks(tree, after, size.min(after + width))?));
    }
    Ok(bytes)
}

/// In-memory storage, holding the result of [`Subtrees::completed`] for each leaf.
impl Subtrees for [Vec<Hash>] {
    type Error = ();

    fn subtree(&self, last: u64, level: u32) -> Result<Hash, ()> {
        let hashes = usize::try_from(last).ok().and_then(|last| self.get(last.checked_sub(1)?));
        hashes.and_then(|hashes| hashes.get(level as usize)).copied().ok_or(())
    }
}

#[cfg(test)]
mod tests {
    use ct_merkle::mem_backed_tree::MemoryBackedTree;
    use protocol::{id::GatewayId, time::UnixMillis};

    use super::*;

    fn build_tree(entries: impl Iterator<Item = Vec<u8>>) -> Vec<Vec<Hash>> {
        let (mut tree, mut frontier) = (Vec::new(), Frontier::default());
        for (n, entry) in (1..).zip(entries) {
            let hashes = tree.completed(n, leaf(&entry)).unwrap();
            assert_eq!(frontier.push(leaf(&entry)), hashes);
            tree.push(hashes);
            assert_eq!(tree.frontier(n).unwrap(), frontier);
        }
        tree
    }

    fn head(size: u64, root: Hash) -> Head {
        Head::new(GatewayId::from_bytes([0; 16]), UnixMillis(0), size, root, UnixMillis(0))
    }

    /// Certificate Transparency's reference vectors (transparency-dev/merkle, `testonly`).
    #[test]
    fn roots_and_proofs_match_certificate_transparency_vectors() {
        let entries = [
            "",
            "00",
            "10",
            "2021",
            "3031",
            "40414243",
            "5051525354555657",
            "606162636465666768696a6b6c6d6e6f",
        ];
        let tree = build_tree(entries.iter().map(|entry| hex::decode(entry).unwrap()));
        for (size, root) in [
            (0, "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
            (1, "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d"),
            (2, "fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125"),
            (4, "d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7"),
            (8, "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328"),
        ] {
            assert_eq!(hex::encode(tree.frontier(size).unwrap().root()), root);
        }
        for (proof, known) in [
            (
                tree.inclusion(2, 5),
                "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d\
                 5f083f0a1a33ca076a95279832580db3e0ef4584bdff1f54c8a360f50de3031e\
                 bc1a0643b12e4d2d7c77918f44e0f4f79a838b6cf9ec5b5c283e1f4d88599e6b",
            ),
            (
                tree.inclusion(6, 8),
                "bc1a0643b12e4d2d7c77918f44e0f4f79a838b6cf9ec5b5c283e1f4d88599e6b\
                 ca854ea128ed050b41b35ffc1b87b8eb2bde461e9e3b5596ece6b9d5975a0ae0\
                 d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
            ),
            (
                tree.consistency(2, 5),
                "5f083f0a1a33ca076a95279832580db3e0ef4584bdff1f54c8a360f50de3031e\
                 bc1a0643b12e4d2d7c77918f44e0f4f79a838b6cf9ec5b5c283e1f4d88599e6b",
            ),
            (
                tree.consistency(6, 8),
                "0ebc5d3437fbe2db158b9f126a1d118e308181031d0a949f8dededebc558ef6a\
                 ca854ea128ed050b41b35ffc1b87b8eb2bde461e9e3b5596ece6b9d5975a0ae0\
                 d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
            ),
        ] {
            assert_eq!(hex::encode(proof.unwrap()), known);
        }
    }

    #[test]
    fn proofs_verify_only_for_genuine_entries_and_roots() {
        let tree = build_tree((1..=40).map(|n| vec![n]));
        let mut whole = MemoryBackedTree::<Sha256, Vec<u8>>::new();
        let mut heads = Vec::new();
        for size in 1..=40_u8 {
            whole.push(vec![size]);
            let new = head(size.into(), (*whole.root().as_bytes()).into());
            assert_eq!(tree.frontier(new.size).unwrap().root(), new.root);
            heads.push(new.clone());
            for (entry, old) in (1..).zip(&heads) {
                let path = tree.inclusion(old.size, new.size).unwrap();
                assert!(includes(&new, old.size, &[entry], &path) && !includes(&new, old.size, &[0], &path));
                let proof = tree.consistency(old.size, new.size).unwrap();
                assert!(continues(old, &new, &proof));
                assert!(!continues(&head(old.size, [1; 32]), &new, &proof));
                assert!(!continues(old, &head(new.size, [1; 32]), &proof));
            }
        }
    }

    #[test]
    fn proofs_for_impossible_tree_sizes_are_rejected() {
        for size in [0, MAX_LEAVES + 1, u64::MAX] {
            let wild = head(size, [0; 32]);
            assert!(!includes(&wild, 1, b"", &[]) && !includes(&wild, 0, b"", &[]));
            assert!(!continues(&head(3, [0; 32]), &wild, &[]));
        }
    }
}
