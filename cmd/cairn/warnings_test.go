package main

import (
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/access"
)

// Each command that shows a projection, group or token also shows its warnings.
func TestWarnings_Shown(t *testing.T) {
	n := newTestNode(t)
	secret := access.NewSecret()
	c, err := event.SystemCommand(event.StreamAccess, event.TypeTokenCreated,
		event.TokenCreated{Name: "old", Hash: secret.Hash(), Rights: event.Rights{Admin: true, Work: []string{"Mailer"}}})
	if err != nil {
		t.Fatal(err)
	}
	o, err := n.cluster.ProposeSystem(t.Context(), c)
	if err != nil || !o.OK() {
		t.Fatalf("token: %+v, %v", o, err)
	}
	t.Setenv("CAIRN_TOKEN", secret.Token(o.First))
	const pattern = `: match: "a-*" is not a pattern`
	for _, c := range []struct{ command, want string }{
		{"projection apply -f -", "p" + pattern},
		{"projection list", "p" + pattern},
		{"projection status p", "p" + pattern},
		{"group put g --prefix a-*", "g" + pattern},
		{"group list", "g" + pattern},
		{"group show g", "g" + pattern},
		{"read --all --tag acme*", `the tag "acme*" is not a pattern`},
		{"projection rows p --prefix acme*", `the prefix "acme*" is not a pattern`},
		{"token list", "old: work[0]: can never match"},
		{"token whoami", "old: work[0]: can never match"},
	} {
		code, _, errs := n.run(t, `{"name":"p","match":{"streams":["a-*"]}}`, strings.Fields(c.command)...)
		if code != 0 || !strings.Contains(errs, "cairn: warning: "+c.want) {
			t.Errorf("%s: got %d %q, want a warning %q", c.command, code, errs, c.want)
		}
	}
}
