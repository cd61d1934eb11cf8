package openapi

import (
	"time"

	"cairn/client/api"
	"cairn/httpapi/apischema"
)

// This file declares the schemas of package tokens that no handler uses; see package apischema.

type NewToken struct {
	Name string `json:"name" api:"min=1 max=128"`
	// Streams that the token may read. A trailing `*` matches any text, and `order-*` also matches the stream `order`.
	// `*` excludes system streams, which must be listed by their full names.
	Read []Text512 `json:"read,omitzero" api:"max=64"`
	// Streams that the token may append to, including with expected versions. `order-*:OrderPlaced` allows only that
	// event type and requires cluster version 5.
	Append []Text512 `json:"append,omitzero" api:"max=64"`
	// Projections whose rows the token may read; `*` matches all. A token that may read the streams `*` may read every
	// projection.
	Projections []Text512 `json:"projections,omitzero" api:"max=64"`
	// Consumer groups whose events the token may lease and acknowledge; `*` matches all. Appending with an
	// acknowledgement also requires `append`. Requires cluster version 4.
	Work []Text512 `json:"work,omitzero" api:"max=64"`
	// Streams that the token may delete. Only `admin` implies this permission. Requires cluster version 5.
	Delete []Text512 `json:"delete,omitzero" api:"max=64"`
	// Allows query (DCB) conditions on appends. A token that may not read `*` learns only that the condition failed.
	Condition bool `json:"condition,omitzero"`
	Backup    bool `json:"backup,omitzero"` // Allows copying the whole log, including system streams. Requires cluster version 4.
	Admin     bool `json:"admin,omitzero"`  // Grants every permission.
	// Names of the projections, consumer groups, workflows and schemas that the token may define, such as `billing*`.
	// Requires cluster version 7.
	Define  []Text512 `json:"define,omitzero" api:"max=64"`
	Metrics bool      `json:"metrics,omitzero"` // Allows reading the metrics. Requires cluster version 7.
	// Tenant prefixes, such as `acme.`. The token may read and append to the streams with such a prefix and, unless
	// `projections` is set, read the rows with it. The values of the tags that it writes or uses in conditions must have
	// the prefix, its timer keys get the prefix, and it cannot use `erased` or `before_schemas`. Requires cluster version 11.
	Tenants []Text512 `json:"tenants,omitzero" api:"max=64"`
	// Rate limit in requests per second per node; 0 means unlimited. Each event of an append after the first counts as
	// another request. Requires cluster version 7.
	Rate     uint32 `json:"rate,omitzero"`
	Paused   bool   `json:"paused,omitzero"`   // Requests are rejected until the token is resumed. Requires cluster version 7.
	Provider string `json:"provider,omitzero"` // Makes the token a role, without a secret, for users of this OpenID Connect provider. Requires cluster version 7.
	// Claims that a user's JWT must all match, such as `groups=billing`. Dots select nested fields. A list claim must
	// contain the value.
	Claims  []Text512      `json:"claims,omitzero" api:"max=64"`
	Expires apischema.Time `json:"expires,omitzero"`
}

//api:inline min=1 max=512
type Text512 string

type CreatedToken struct {
	Name     string             `json:"name" api:"min=1 max=128"`
	Number   apischema.Position `json:"number"`
	NewToken `api:"-name -expires"`
	Created  time.Time `json:"created,omitzero"`
	Expires  time.Time `json:"expires,omitzero"`
	MadeBy   string    `json:"made_by,omitzero"` // Name of the token that created this one, or `operator`.
	Token    string    `json:"token,omitzero"`   // The secret token, which is returned only once. Omitted for a role.
}

// The caller's identity. If the request has no token, only `required` is set.
type Identity struct {
	api.Identity
	Name string `json:"name,omitzero"`
}
