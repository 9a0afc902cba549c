//! Links between holders of a shared secret.
