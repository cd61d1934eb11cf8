// Package access implements token authentication and authorization. A Registry holds all tokens and is built from the
// '$access' stream. A Caller is an authenticated identity with its permissions. An Operator signs and verifies tokens
// that prove knowledge of the cluster secret. The Registry also holds OpenID Connect providers and their users, but
// package signin verifies their JWTs.
//
// A token consists of `cairn_`, its number, `_`, and 256 random bits in base32. The log stores only a SHA-256 hash of
// the random part. Only Apply or a log replay modifies a Registry; any goroutine may query it concurrently.
package access
