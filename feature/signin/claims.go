package signin

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cairn/event"
	"cairn/fsm/access"
)

// claims is the decoded payload of a JWT. Numbers are json.Number values.
type claims map[string]any

// maxClaim is the maximum length in bytes of a claim that a role requires.
const maxClaim = 512

// CheckRole validates a role and returns the first error. The zero Role, which secret-based tokens have, is valid.
func CheckRole(r event.Role) error {
	switch {
	case r.Provider == "" && len(r.Claims) > 0:
		return &event.InvalidError{Field: "claims", Reason: "need a provider"}
	case r.Provider != "" && len(r.Claims) == 0:
		return &event.InvalidError{Field: "claims", Reason: "must specify which users get the permissions, such as 'groups=billing'"}
	}
	for i, claim := range r.Claims {
		field := fmt.Sprintf("claims[%d]", i)
		name, value, _ := strings.Cut(claim, "=")
		switch {
		case name == "" || value == "":
			return &event.InvalidError{Field: field, Reason: "must be a name and a value, such as 'groups=billing'"}
		case strings.Contains(value, "*"):
			return &event.InvalidError{Field: field, Reason: "must have an exact value: '*' is not a wildcard here"}
		case len(claim) > maxClaim:
			return &event.TooLargeError{Field: field, Size: len(claim), Limit: maxClaim}
		}
	}
	return nil
}

// pick reports whether c contains every claim that the role requires.
func (c claims) pick(r *event.Role) bool {
	for _, claim := range r.Claims {
		name, value, _ := strings.Cut(claim, "=")
		if !slices.Contains(c.matchable(name), value) {
			return false
		}
	}
	return len(r.Claims) > 0
}

// matchable returns the values of a claim that a role can require. Scopes are a space-separated list (RFC 9068, section
// 2.2.3), which Entra calls scp. A role can require one scope or the entire string.
func (c claims) matchable(name string) []string {
	values := c.values(name)
	if list, ok := c[name].(string); ok && (name == "scope" || name == "scp") {
		return append(values, strings.Fields(list)...)
	}
	return values
}

// values returns a claim's values as strings. It ignores an unverified email address, because some providers let users
// enter any address.
func (c claims) values(name string) (texts []string) {
	if name == "email" && !slices.Contains(c.values("email_verified"), "true") {
		return nil
	}
	found := find(c, name)
	list, isList := found.([]any)
	if !isList {
		list = []any{found}
	}
	for _, value := range list {
		switch value := value.(type) {
		case string:
			texts = append(texts, value)
		case json.Number:
			texts = append(texts, value.String())
		case bool:
			texts = append(texts, strconv.FormatBool(value))
		}
	}
	return texts
}

// find returns the value at a dotted path, or nil. Keys may themselves contain dots, like "kubernetes.io" in
// "kubernetes.io.namespace".
func find(object map[string]any, path string) any {
	if value, ok := object[path]; ok {
		return value
	}
	for i := range len(path) {
		if path[i] != '.' {
			continue
		}
		inner, ok := object[path[:i]].(map[string]any)
		if !ok {
			continue
		}
		value := find(inner, path[i+1:])
		if value != nil {
			return value
		}
	}
	return nil
}

// subjectOf returns a user's unique identifier, a hash of the issuer and subject.
func subjectOf(issuer, sub string) []byte {
	sum := sha256.Sum256([]byte(issuer + "\x00" + sub))
	return sum[:]
}

// suffix is how many bytes FreeName may add.
const suffix = len("~12345678")

// userName returns the name for a new user. It is prefixed with the provider's name, so that a user cannot impersonate
// a token.
func userName(p *event.Provider, c claims, subject []byte) string {
	nameClaim := cmp.Or(p.NameClaim, "email")
	for _, value := range slices.Concat(c.values(nameClaim), c.values("sub")) {
		name := p.Name + ":" + value
		longest := name + strings.Repeat("~", suffix) // the name must stay valid if FreeName extends it
		if value != "" && access.CheckName(longest) == nil {
			return name
		}
	}
	return p.Name + ":" + hex.EncodeToString(subject[:8])
}

// FreeName returns name, with a suffix derived from subject if the name is taken or belonged to a different, revoked
// user.
func FreeName(name string, subject []byte, known *access.Registry) string {
	revoked := known.RevokedUser(name)
	wasAnotherUser := revoked != nil && !slices.Equal(revoked, subject)
	if known.Find(name) != nil || wasAnotherUser {
		return name + "~" + hex.EncodeToString(subject[:4])
	}
	return name
}
