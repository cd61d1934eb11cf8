package node_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// teamInFixture uses the features of cluster version 7: an identity provider, a role with a limit, a user's event, a revoked
// user, and definitions that list their streams.
func teamInFixture(t *testing.T, n *node.Node, team string) {
	t.Helper()
	do := func(typ string, body any) uint64 {
		t.Helper()
		c, err := event.SystemCommand(event.StreamAccess, typ, body)
		if err != nil {
			t.Fatal(err)
		}
		o, err := n.Cluster().ProposeSystem(t.Context(), c)
		if err != nil || o.Code != event.Accepted {
			t.Fatalf("%s: %+v, %v", typ, o, err)
		}
		return o.Last
	}
	provider := event.Provider{Name: team, Issuer: "https://" + team + ".example", ClientID: "cairn", Audiences: []string{"events"}}
	set := do(event.TypeProviderSet, event.ProviderSet{Provider: provider, Published: event.Published{Keys: []byte(`{"keys":[]}`)}})
	do(event.TypeProviderRead, event.ProviderRead{Name: team, Replaces: set, Published: event.Published{Keys: []byte(`{"keys":[]}`), AuthURL: provider.Issuer + "/auth"}})
	do(event.TypeProviderSet, event.ProviderSet{Provider: event.Provider{Name: "old", Issuer: "https://old.example", ClientID: "cairn"}, Published: event.Published{Keys: []byte(`{"keys":[]}`)}})
	do(event.TypeProviderRemoved, event.ProviderRemoved{Name: "old"})
	role := do(event.TypeTokenCreated, event.TokenCreated{
		Name: team, Hash: fmt.Appendf(nil, "%32s", team), Role: event.Role{Provider: team, Claims: []string{"groups=" + team}},
		Rights: event.Rights{Define: []string{team + "*"}, Append: []string{team + "*"}, Metrics: true}, Limit: event.Limit{Rate: 500},
	})
	user := func(name string) uint64 {
		return do(event.TypeUserAdded, event.UserAdded{Name: team + ":" + name, Subject: fmt.Appendf(nil, "%32s", team+name), Checked: role})
	}
	ann, bob := user("ann"), user("bob")
	grant := do(event.TypeRolesGranted, event.RolesGranted{User: ann, Roles: []uint64{role}})
	signed := event.Append{ByNumber: grant, Events: []event.Event{{Stream: team + "-1", Type: "Signed", ID: event.NewID(), Data: []byte(`{}`)}}}
	if got, err := n.Cluster().Propose(t.Context(), &signed); err != nil || got.Code != event.Accepted {
		t.Fatalf("%+v, %v", got, err)
	}
	do(event.TypeTokenLimited, event.TokenLimited{Number: ann, Paused: new(true)})
	do(event.TypeTokenRevoked, event.TokenRevoked{Number: bob})
	for _, path := range []string{"/v1/projections/" + team + "?force=true", "/v1/groups/" + team} {
		if status := nodetest.Ask(t, n, "PUT", path, `{"match":{"within":["`+team+`-*"]}}`, nil); status >= 300 {
			t.Fatalf("%s: status %d", path, status)
		}
	}
	eventually.True(t, team+" to be live", func() bool {
		live, _ := n.Machine().Catalog().Find(team)
		return live != nil
	})
}

// wantTeams checks that a node has loaded the access settings that teamInFixture stored, if the fixture has them.
func wantTeams(t *testing.T, n *node.Node, golden []byte) {
	t.Helper()
	known := n.Machine().Access()
	for _, team := range []string{"team26", "team36"} {
		if !bytes.Contains(golden, []byte(`"by":"`+team+`:ann"`)) {
			continue
		}
		role, ann, provider := known.Find(team), known.Find(team+":ann"), known.Provider(team)
		if role == nil || ann == nil || provider == nil {
			t.Fatalf("%s has the role %+v, the user %+v and the provider %+v", team, role, ann, provider)
		}
		grant := known.Grant(ann.Number, []uint64{role.Number})
		if grant == nil || !grant.MayDefine(team) || !grant.Rights.Metrics || known.Limit(grant.Number) != (event.Limit{Rate: 500, Paused: true}) {
			t.Errorf("%s: the user signs in as %+v", team, grant)
		}
		if provider.Published.AuthURL == "" || known.Provider("old") != nil || known.RevokedUser(team+":bob") == nil {
			t.Errorf("%s: the providers are %+v, and the revoked user is %q", team, known.Providers(), known.RevokedUser(team+":bob"))
		}
		if g := n.Machine().Groups().Find(team); g == nil || !slices.Equal(g.Definition.Match.Within, []string{team + "-*"}) {
			t.Errorf("%s has the group %+v", team, g)
		}
	}
}
