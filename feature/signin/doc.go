// Package signin authenticates users and applications with JWTs from OpenID Connect providers.
//
// A Checker maps a JWT to a caller. It verifies the JWT with the keys stored in the log, matches its claims to roles,
// and appends the user and the role grant to the log if they are new. Apply therefore never contacts a provider, and
// all nodes have the same keys, even after a restart during a provider outage. A Checker does not detect that the
// provider has removed a user: a JWT stays valid until it expires.
//
// A Flow obtains a JWT interactively, for 'cairn login' and the web UI. Both types are safe for concurrent use.
package signin
