//! Calls the verifier of AWS-LC, the library that rustls has for its cryptography. This is all of the crate's `unsafe`.
//!
//! 1. Each pointer has one owner here, which frees it. Stacks only borrow their certificates.
//! 2. A certificate changes only in [`X509::parse`]. Afterwards AWS-LC lets threads share it, and locks what it caches.
//! 3. No error stays in the thread's queue, where other users of AWS-LC would find it.

#![allow(unsafe_code)]

use super::Side;
use aws_lc_sys as sys;
use std::ffi::{CStr, c_int, c_long, c_uint, c_ulong};
use std::ptr::{NonNull, null_mut};

/// An object of AWS-LC, and the function that frees it.
struct Owned<T>(NonNull<T>, unsafe extern "C" fn(*mut T));

impl<T> Owned<T> {
    /// # Safety
    /// `object` is null or belongs to the caller, and `free` frees it.
    unsafe fn new(object: *mut T, free: unsafe extern "C" fn(*mut T)) -> Option<Owned<T>> {
        NonNull::new(object).map(|object| Owned(object, free))
    }

    fn get(&self) -> *mut T {
        self.0.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: by the contract of `new`.
        unsafe { self.1(self.get()) }
    }
}

/// A parsed certificate.
pub(super) struct X509(Owned<sys::X509>);

// SAFETY: rule 2.
unsafe impl Send for X509 {}
// SAFETY: rule 2.
unsafe impl Sync for X509 {}

/// A change of the extensions that the verifier sees. The bytes whose signature it checks stay the original ones.
#[derive(Clone, Copy)]
pub(super) enum Edit {
    /// Takes the extension with this NID away.
    Remove(c_int),
    /// Adds this extension in DER.
    Add(&'static [u8]),
}

impl X509 {
    /// Returns `None` if the certificate is damaged.
    pub fn parse(der: &[u8], edits: &[Edit]) -> Option<X509> {
        // SAFETY: the parser reads so many bytes, and copies what it keeps.
        let parsed = unsafe {
            Owned::new(sys::d2i_X509(null_mut(), &mut der.as_ptr(), der.len() as c_long), sys::X509_free)
        };
        let mut parsed = parsed.map(X509);
        parsed.take_if(|parsed| !edits.iter().all(|edit| parsed.apply(*edit)));
        without_errors(parsed)
    }

    fn apply(&mut self, edit: Edit) -> bool {
        let own = self.0.get();
        // SAFETY: nobody else has the certificate yet. A removed extension is the caller's, and an added one is copied.
        unsafe {
            match edit {
                Edit::Remove(nid) => {
                    let removed = sys::X509_delete_ext(own, sys::X509_get_ext_by_NID(own, nid, -1));
                    Owned::new(removed, sys::X509_EXTENSION_free).is_some()
                }
                Edit::Add(der) => {
                    let new = sys::d2i_X509_EXTENSION(null_mut(), &mut der.as_ptr(), der.len() as c_long);
                    let new = Owned::new(new, sys::X509_EXTENSION_free);
                    new.is_some_and(|new| sys::X509_add_ext(own, new.get(), -1) == 1)
                }
            }
        }
    }

    /// Returns the type of the key (`EVP_PKEY_*`) and its bits, if AWS-LC knows such keys.
    pub fn key(&self) -> Option<(c_int, c_int)> {
        // SAFETY: the key belongs to the certificate, which outlives these calls.
        without_errors(unsafe {
            let key = sys::X509_get0_pubkey(self.0.get());
            (!key.is_null()).then(|| (sys::EVP_PKEY_id(key), sys::EVP_PKEY_bits(key)))
        })
    }

    /// Returns the hash of the subject, by which `openssl rehash` names files.
    pub fn subject_hash(&self) -> u32 {
        // SAFETY: the certificate is alive, and the encoding of a parsed name is only read.
        without_errors(unsafe { sys::X509_subject_name_hash(self.0.get()) })
    }

    /// Returns the bits of security of the signature's digest, unless the algorithm's name does not tell the digest.
    pub fn digest_strength(&self) -> Option<c_int> {
        let (mut digest, mut key, mut bits, mut flags) = (0, 0, -1, 0);
        // SAFETY: the function only writes these four numbers.
        unsafe { sys::X509_get_signature_info(self.0.get(), &mut digest, &mut key, &mut bits, &mut flags) };
        without_errors((digest != 0).then_some(bits))
    }

    /// Returns `X509_V_OK` if the names and identifiers say that this certificate has issued the other one, and its key usage
    /// allows that. The signature is not checked.
    pub fn check_issued(&self, other: &X509) -> c_int {
        // SAFETY: both certificates are alive.
        without_errors(unsafe { sys::X509_check_issued(self.0.get(), other.0.get()) })
    }
}

/// What a chain is verified for.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    pub side: Side,
    /// The Unix time at which the certificates must be valid. Without one, their dates do not count.
    pub now_s: Option<i64>,
    /// Whether the chain ends at the first trusted certificate, also if that is no root.
    pub is_partial: bool,
    /// Whether name constraints for DNS limit the common name.
    pub limits_common_name: bool,
}

/// What the verifier has found.
pub(super) struct Verdict<'a, T> {
    /// The peer's certificate and its issuers, as far as they were found.
    pub chain: Vec<&'a T>,
    /// `X509_V_OK`, or the first `X509_V_ERR_*`.
    pub code: c_int,
    /// The place of the faulty certificate in the chain.
    pub depth: c_int,
}

/// Builds the chain of `own`, and verifies it.
pub(super) fn verify<'a, T: AsRef<X509>>(
    own: &'a T,
    untrusted: &[&'a T],
    trusted: &[&'a T],
    rules: Rules,
) -> Verdict<'a, T> {
    let failed = || Verdict { chain: Vec::new(), code: sys::X509_V_ERR_UNSPECIFIED, depth: 0 };
    without_errors(try_verify(own, untrusted, trusted, rules)).unwrap_or_else(failed)
}

fn try_verify<'a, T: AsRef<X509>>(
    own: &'a T,
    untrusted: &[&'a T],
    trusted: &[&'a T],
    rules: Rules,
) -> Option<Verdict<'a, T>> {
    let raw = |certificate: &T| certificate.as_ref().0.get();
    let purpose = match rules.side {
        Side::Client => sys::X509_PURPOSE_SSL_CLIENT,
        Side::Server => sys::X509_PURPOSE_SSL_SERVER,
    };
    let (untrusted_stack, trusted_stack) = (stack(untrusted)?, stack(trusted)?);
    // SAFETY: the context is dropped before the store and the stacks that it borrows, and all certificates outlive this
    // function. The pointers in the chain are only compared.
    unsafe {
        let store = Owned::new(sys::X509_STORE_new(), sys::X509_STORE_free)?;
        let owned_context = Owned::new(sys::X509_STORE_CTX_new(), sys::X509_STORE_CTX_free)?;
        let context = owned_context.get();
        if sys::X509_STORE_CTX_init(context, store.get(), raw(own), untrusted_stack.get().cast()) != 1
            || sys::X509_STORE_CTX_set_purpose(context, purpose) != 1
        {
            return None;
        }
        sys::X509_STORE_CTX_set0_trusted_stack(context, trusted_stack.get().cast());
        match rules.now_s {
            Some(now_s) => sys::X509_STORE_CTX_set_time_posix(context, 0, now_s),
            None => sys::X509_STORE_CTX_set_flags(context, sys::X509_V_FLAG_NO_CHECK_TIME as c_ulong),
        }
        if rules.is_partial {
            sys::X509_STORE_CTX_set_flags(context, sys::X509_V_FLAG_PARTIAL_CHAIN as c_ulong);
        }
        if !rules.limits_common_name {
            let flags = sys::X509_CHECK_FLAG_NEVER_CHECK_SUBJECT as c_uint;
            sys::X509_VERIFY_PARAM_set_hostflags(sys::X509_STORE_CTX_get0_param(context), flags);
        }
        let code = match sys::X509_verify_cert(context) {
            1 => sys::X509_V_OK,
            _ => sys::X509_STORE_CTX_get_error(context).max(sys::X509_V_ERR_UNSPECIFIED),
        };
        let built = sys::X509_STORE_CTX_get0_chain(context).cast::<sys::OPENSSL_STACK>();
        let member = |at| {
            let found = sys::OPENSSL_sk_value(built, at).cast();
            untrusted.iter().chain(trusted).copied().chain([own]).find(|given| raw(given) == found)
        };
        let chain = (0..sys::OPENSSL_sk_num(built)).map(member).collect::<Option<_>>()?;
        Some(Verdict { chain, code, depth: sys::X509_STORE_CTX_get_error_depth(context) })
    }
}

/// Returns a stack that borrows the certificates.
fn stack<T: AsRef<X509>>(certificates: &[&T]) -> Option<Owned<sys::OPENSSL_STACK>> {
    // SAFETY: freeing a stack leaves its elements alone.
    unsafe {
        let stack = Owned::new(sys::OPENSSL_sk_new_null(), sys::OPENSSL_sk_free)?;
        let push = |one: &&T| sys::OPENSSL_sk_push(stack.get(), T::as_ref(one).0.get().cast()) != 0;
        certificates.iter().all(push).then_some(stack)
    }
}

/// Returns the text of an `X509_V_ERR_*`, which is that of OpenSSL.
pub(super) fn text_of(code: c_int) -> String {
    // SAFETY: the function returns a constant text for any number.
    unsafe { CStr::from_ptr(sys::X509_verify_cert_error_string(code.into())) }.to_string_lossy().into_owned()
}

fn without_errors<T>(result: T) -> T {
    // SAFETY: the call only empties the queue of this thread.
    unsafe { sys::ERR_clear_error() };
    result
}
