package main

import (
	"fmt"
	"time"

	"cairn/client"
)

// undoDeleteProjection returns instructions for recreating a deleted projection. The definition is a single line, so it
// cannot end the here-document early.
func undoDeleteProjection(p *client.Projection) string {
	return fmt.Sprintf("to recreate it, without deleted events:\n\n  cairn projection apply -f - <<'END'\n%s\nEND\n", printable(string(p.Definition)))
}

// undoRevokeToken returns instructions for creating a token with the permissions of a revoked one, or for readmitting a
// user.
func undoRevokeToken(t *client.Token) string {
	if t.User {
		return "the user can't sign in any more; to allow it again:\n\n  cairn token admit " + shellQuote(t.Name) + "\n"
	}
	command := "cairn token create " + shellQuote(t.Name)
	for _, kind := range []struct {
		flag string
		of   []string
	}{{"read", t.Read}, {"append", t.Append}, {"projection", t.Projections}, {"work", t.Work}, {"delete", t.Delete}, {"define", t.Define}, {"claim", t.Claims}} {
		for _, one := range kind.of {
			command += " --" + kind.flag + " " + shellQuote(one)
		}
	}
	for _, right := range []struct {
		flag string
		has  bool
	}{{"condition", t.Condition}, {"backup", t.Backup}, {"metrics", t.Metrics}, {"admin", t.Admin}} {
		if right.has {
			command += " --" + right.flag
		}
	}
	if t.Provider != "" {
		command += " --provider " + shellQuote(t.Provider)
	}
	if t.Rate > 0 {
		command += fmt.Sprintf(" --rate %d", t.Rate)
	}
	if t.Expires.After(time.Now()) {
		command += " --expires " + expiry(t)
	}
	return "revocation is permanent; to create a new token with the same permissions:\n\n  " + command + "\n"
}
