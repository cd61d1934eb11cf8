package event

import "encoding/json"

// These event types in the $access stream support OpenID Connect sign-in. They require ClusterVersionSignIn.
const (
	TypeProviderSet     = "provider-set"
	TypeProviderRead    = "provider-read"
	TypeProviderRemoved = "provider-removed"
	TypeUserAdded       = "user-added"
	TypeRolesGranted    = "roles-granted"
)

// Provider is an OpenID Connect provider whose JWTs the cluster accepts.
type Provider struct {
	Name   string `json:"name" api:"min=1 max=64"` // Provider name. User names are prefixed with it and a colon.
	Issuer string `json:"issuer"`                  // Issuer URL, exactly as it appears in the `iss` claim.
	// ID of the public OAuth client used for interactive sign-in. A JWT's audience must be this ID or one of
	// `audiences`.
	ClientID  string   `json:"client_id,omitzero"`
	Audiences []string `json:"audiences,omitzero"` // Additional accepted values of the `aud` claim, for services that bring their own JWT.
	// Scopes to request in addition to `openid`. Defaults to whichever of email, profile, groups and offline_access the
	// provider supports.
	Scopes []string `json:"scopes,omitzero"`
	// Claim that provides the user name. Defaults to the email address if it is verified, and to `sub` otherwise.
	NameClaim string `json:"name_claim,omitzero"`
	CA        string `json:"ca,omitzero"` // PEM-encoded CA certificates for the provider's HTTPS endpoints. Defaults to the system roots.
	// Static public keys, as a JSON Web Key Set in a string. If set, the cluster never contacts the provider, and
	// interactive sign-in is unavailable.
	Keys string `json:"keys,omitzero"`
}

// Published is a provider's discovery metadata and signing keys. It is stored in the log, so that nodes can verify JWTs
// while the provider is unreachable.
type Published struct {
	Keys      json.RawMessage `json:"keys"` // a JSON Web Key Set
	AuthURL   string          `json:"auth_url,omitzero"`
	TokenURL  string          `json:"token_url,omitzero"`
	DeviceURL string          `json:"device_url,omitzero"`
	Scopes    []string        `json:"scopes,omitzero"` // the default scopes that the provider supports
}

// ProviderSet adds an OpenID Connect provider, or replaces the one with the same name.
type ProviderSet struct {
	Provider
	Published Published `json:"published"`
}

// ProviderRead records a change in a provider's published metadata or keys. Replaces is the position of the latest
// event for this provider that the node had seen before it fetched them. If a newer event exists, this one has no
// effect.
type ProviderRead struct {
	Name      string    `json:"name"`
	Replaces  uint64    `json:"replaces"`
	Published Published `json:"published"`
}

// ProviderRemoved removes an OpenID Connect provider.
type ProviderRemoved struct {
	Name string `json:"name"`
}

// Role turns a token into a role: it has no secret, and grants its permissions to every user whose JWT has the given
// claims.
type Role struct {
	Provider string `json:"provider,omitzero"` // Makes the token a role, without a secret, for users of this provider. Requires cluster version 7.
	// Claims that a user's JWT must all satisfy, such as `groups=billing`. Use dots for nested claims. An array claim
	// must contain the value.
	Claims []string `json:"claims,omitzero" api:"Text512 max=64"`
}

// UserAdded registers a user or service on its first sign-in, or when an administrator readmits it. The user's number
// is the position of this event. Users can be rate-limited, revoked and erased like tokens.
type UserAdded struct {
	Name    string `json:"name"`
	Subject []byte `json:"subject"` // SHA-256 of issuer and subject
	// Checked is the position at which the node verified that the user was not revoked. The event is rejected if any
	// token has been revoked since.
	Checked uint64 `json:"checked"`
	// Banned adds the user as already revoked. Such an event carries the ban of a user whose name is erased. It requires
	// ClusterVersionBans.
	Banned bool `json:"banned,omitempty"`
}

// RolesGranted assigns a caller number, the position of this event, to a user with a particular set of roles. Events
// that the user appends record that number. It remains valid as long as the user and all the roles do.
type RolesGranted struct {
	User  uint64   `json:"user"`
	Roles []uint64 `json:"roles"` // token numbers of the roles, ascending
}
