//! Encrypts and decrypts the database key with an AES key that never leaves a PKCS#11 token, such as a
//! hardware security module (HSM). The token is needed only during these operations.

use std::{ffi::c_ulong, fs, os::unix::fs::MetadataExt, path::PathBuf};

use cryptoki::{
    context::{CInitializeArgs, CInitializeFlags, Pkcs11},
    error::{Error, RvError},
    mechanism::{Mechanism, aead::GcmParams},
    object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle},
    session::{Session, UserType},
    types::AuthPin,
};
use host::exit::ExitError;
use zeroize::Zeroizing;

use super::{
    Password, Token, WRONG_SECRET, config_error,
    sealed::{LABEL, RESTORE_ADVICE},
};

const TAG_BITS: c_ulong = 128;

/// Returns the PKCS#11 library's path if no other user can modify it. The path comes from the data directory, which
/// root may be opening on another user's behalf.
pub(super) fn module(Token { module, .. }: &Token) -> Result<PathBuf, ExitError> {
    let path = fs::canonicalize(module).map_err(|error| {
        config_error(format!(
            "there is no PKCS#11 module {} ({error}); install the module from the token's manufacturer",
            module.display()
        ))
    })?;
    // In a directory with the sticky bit, other users cannot replace files.
    let is_safe = |file: fs::Metadata| {
        let is_shared = file.mode() & 0o022 != 0 && !(file.is_dir() && file.mode() & 0o1000 != 0);
        [0, rustix::process::geteuid().as_raw()].contains(&file.uid()) && !is_shared
    };
    match path.ancestors().find(|part| !fs::metadata(part).is_ok_and(is_safe)) {
        Some(part) => Err(config_error(format!(
            "the PKCS#11 module was not loaded because other users can change {}; make root its owner, and run: chmod go-w",
            part.display()
        ))),
        None => Ok(path),
    }
}

/// Encrypts the database key with the labelled token key, generating that key if it does not exist.
pub(super) fn seal(token: &Token, pin: &Password, nonce: &[u8], key: &[u8]) -> Result<Vec<u8>, ExitError> {
    logged_in(token, pin, true, |session| {
        let handle = match find(session, token)? {
            Some(handle) => handle,
            None => generate(session, token).map_err(|error| token.failed(&error))?,
        };
        let found = session.get_attributes(handle, &[AttributeType::Sensitive, AttributeType::Extractable]);
        if found.map_err(|error| token.failed(&error))?
            != [Attribute::Sensitive(true), Attribute::Extractable(false)]
        {
            return Err(config_error(format!(
                "the key {:?} is unsafe because it can be extracted from its token; choose another label with --key",
                token.key
            )));
        }
        let sealed =
            with_gcm(nonce, |gcm| session.encrypt(gcm, handle, key)).map_err(|error| token.failed(&error))?;
        // Verify by decrypting, because some tokens ignore the given nonce and generate their own.
        match with_gcm(nonce, |gcm| session.decrypt(gcm, handle, &sealed)).map(Zeroizing::new) {
            Ok(opened) if *opened == key => Ok(sealed),
            _ => Err(config_error(format!(
                "the token {:?} cannot decrypt what it encrypted with AES-GCM; use another token",
                token.token
            ))),
        }
    })
}

pub(super) fn open(
    token: &Token,
    pin: &Password,
    nonce: &[u8],
    sealed: &[u8],
) -> Result<Zeroizing<Vec<u8>>, ExitError> {
    let unfit = |why: String| {
        config_error(format!(
            "the token {:?} {why}. Plug in the correct token; if it is lost, {RESTORE_ADVICE}",
            token.token
        ))
    };
    logged_in(token, pin, false, |session| {
        let handle = find(session, token)?.ok_or_else(|| unfit(format!("has no key {:?}", token.key)))?;
        let opened = with_gcm(nonce, |gcm| session.decrypt(gcm, handle, sealed));
        opened
            .map(Zeroizing::new)
            .map_err(|error| unfit(format!("cannot decrypt the database key ({error})")))
    })
}

fn with_gcm<T>(nonce: &[u8], work: impl FnOnce(&Mechanism<'_>) -> Result<T, Error>) -> Result<T, Error> {
    let mut nonce = nonce.to_vec();
    work(&Mechanism::AesGcm(GcmParams::new(&mut nonce, LABEL, TAG_BITS.into())?))
}

fn named(token: &Token) -> Vec<Attribute> {
    vec![
        Attribute::Class(ObjectClass::SECRET_KEY),
        Attribute::KeyType(KeyType::AES),
        Attribute::Label(token.key.clone().into()),
    ]
}

fn find(session: &Session, token: &Token) -> Result<Option<ObjectHandle>, ExitError> {
    match *session.find_objects(&named(token)).map_err(|error| token.failed(&error))? {
        [] => Ok(None),
        [only] => Ok(Some(only)),
        _ => Err(config_error(format!(
            "the token has several keys labelled {:?}; rename all but one with the manufacturer's tools",
            token.key
        ))),
    }
}

fn generate(session: &Session, token: &Token) -> Result<ObjectHandle, Error> {
    let kept =
        [Attribute::Token, Attribute::Private, Attribute::Sensitive, Attribute::Encrypt, Attribute::Decrypt];
    let mut template = named(token);
    template.extend(kept.map(|attribute| attribute(true)));
    template.extend([Attribute::Extractable(false), Attribute::ValueLen(32.into())]);
    session.generate_key(&Mechanism::AesKeyGen, &template)
}

fn logged_in<T>(
    token: &Token,
    pin: &Password,
    writes: bool,
    work: impl FnOnce(&Session) -> Result<T, ExitError>,
) -> Result<T, ExitError> {
    let library = Pkcs11::new(module(token)?).map_err(|error| token.failed(&error))?;
    library
        .initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))
        .map_err(|error| token.failed(&error))?;
    let done = log_in(&library, token, pin, writes).and_then(|session| work(&session));
    library.finalize().ok();
    done
}

fn log_in(library: &Pkcs11, token: &Token, pin: &Password, writes: bool) -> Result<Session, ExitError> {
    let label = &token.token;
    let slots = library.get_slots_with_token().map_err(|error| token.failed(&error))?;
    let mut tokens = slots.into_iter().filter_map(|slot| Some((slot, library.get_token_info(slot).ok()?)));
    let Some((slot, info)) = tokens.find(|(_, info)| info.label() == label) else {
        return Err(config_error(format!(
            "there is no token {label:?}; plug it in. If the database's token is lost, {RESTORE_ADVICE}"
        )));
    };
    // A service with a wrong PIN restarts repeatedly and would lock the token, so allow the last attempt only with a
    // typed PIN.
    if info.user_pin_final_try() && !pin.is_typed {
        return Err(config_error(format!(
            "one more wrong PIN locks the token {label:?}, so the stored PIN was not tried; start the gateway in a terminal and type the PIN"
        )));
    }
    let session = if writes { library.open_rw_session(slot) } else { library.open_ro_session(slot) };
    let session = session.map_err(|error| token.failed(&error))?;
    match session.login(UserType::User, Some(&AuthPin::from(pin.expose()))) {
        Ok(()) => Ok(session),
        Err(Error::Pkcs11(RvError::PinIncorrect | RvError::PinInvalid | RvError::PinLenRange, _)) => {
            Err(config_error(format!(
                "wrong PIN for the token {label:?}; it may lock after a few failed attempts"
            ))
            .coded(WRONG_SECRET))
        }
        Err(Error::Pkcs11(RvError::PinLocked, _)) => Err(config_error(format!(
            "the token {label:?} is locked; unlock it with the manufacturer's tools, or {RESTORE_ADVICE}"
        ))),
        Err(error) => Err(token.failed(&error)),
    }
}

impl Token {
    fn failed(&self, error: &Error) -> ExitError {
        let (token, module) = (&self.token, self.module.display());
        config_error(format!(
            "the token {token:?} cannot be used through {module} ({error}); test it with the manufacturer's tools"
        ))
    }
}
