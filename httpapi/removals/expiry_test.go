package removals_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// agedNode returns a node whose clock the test controls.
func agedNode() (*apitest.Node, *atomic.Int64) {
	now := new(atomic.Int64)
	now.Store(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano())
	n := apitest.NewNode()
	n.Now = now.Load
	return n, now
}

// A dry run of an expiry rule reports how many streams would expire immediately. Once the rule is set, its status reports what
// blocks them.
func TestExpiry(t *testing.T) {
	node, now := agedNode()
	ts := apitest.Serve(t, node)
	ts.Get("/v1/expiry").Check(t, 200, `{"rules":[],"held":false,"space":[]}`)
	ts.Store.AddEvents(append(said("session-1", 2), append(said("session-2", 1), said("order-1", 1)...)...)...)
	now.Add(int64(40 * 24 * time.Hour))
	ts.Store.AddEvents(event.Event{Stream: "session-3", Type: "Said", Time: now.Load()})
	ts.Do("PUT", "/v1/expiry/session?dry_run=true", `{"after":"30d"}`, apitest.IsJSON).Check(t, 200, `{"category":"session","after":"30d","streams":2}`)
	ts.Get("/v1/expiry").Check(t, 200, `{"rules":[],`)
	ts.Do("PUT", "/v1/groups/mailer", `{"match":{"category":"session"},"start":"beginning"}`, apitest.IsJSON).Check(t, 201)
	ts.Do("PUT", "/v1/expiry/session", `{"after":"720h"}`, apitest.IsJSON).Check(t, 200, `"category":"session","after":"30d","set":"2030-02-10T00:00:00Z","streams":2,"waiting":[{"group":"mailer","streams":2}]}`)
	ts.Do("PUT", "/v1/expiry/session", `{"after":"30d"}`, apitest.IsJSON).Check(t, 200, `"streams":2`)
	ts.Get("/v1/expiry").Check(t, 200, `"after":"30d"`, `"streams":2`)
	ts.Get("/v1/streams/$deletions/events").Check(t, 200, `"type":"expiry-set"`, `{"category":"session","after":"30d"}`)
	ts.Do("DELETE", "/v1/expiry/session", "").Check(t, 204)
	ts.Do("DELETE", "/v1/expiry/session", "").Check(t, 404, "has no expiry rule")
	ts.Get("/v1/expiry").Check(t, 200, `"rules":[]`)
}

func TestExpiry_AllTenants(t *testing.T) {
	const rule, after = "/v1/expiry/*.session-*", `{"after":"30d"}`
	node, now := agedNode()
	ts := apitest.Serve(t, node)
	for _, stream := range []string{"acme.session-1", "bolt.session-1", "bolt.order-1", "long.session-1", "session-1"} {
		ts.Store.AddEvents(said(stream, 1)...)
	}
	now.Add(int64(40 * 24 * time.Hour))
	ts.Store.AddEvents(event.Event{Stream: "acme.session-2", Type: "Said", Time: now.Load()})
	ts.Do("PUT", rule+"?dry_run=true", after, apitest.IsJSON).Check(t, 200, `"streams":3`)
	ts.Do("PUT", "/v1/expiry/long.session", `{"after":"90d"}`, apitest.IsJSON).Check(t, 200)
	ts.Do("PUT", rule, after, apitest.IsJSON).Check(t, 200, `"category":"*.session-*"`, `"streams":2`)
	literal := ts.Do("PUT", "/v1/expiry/*.session", after, apitest.IsJSON)
	literal.Check(t, 200, `"streams":0`)
	if got := literal.Header.Get("Cairn-Warning"); !strings.Contains(got, "*.session-*") {
		t.Errorf("got the warning %q for a literal category, want it to name the pattern", got)
	}
	ts.Do("PUT", "/v1/expiry/*.*-*", after, apitest.IsJSON).Check(t, 400, "only a pattern for all tenants")

	// A tenant can neither change the rule, nor delay it with a consumer group unless it may write the streams.
	tenant := ts.Token(t, "tenant", event.Rights{Define: []string{"acme*"}, Read: []string{"acme.*"}, Delete: []string{"acme.*"}})
	reader := ts.Token(t, "reader", event.Rights{Define: []string{"reader*"}, Read: []string{"*"}})
	ts.Require()
	ts.Do("PUT", rule, after, apitest.IsJSON, tenant).Check(t, 403)
	ts.Do("DELETE", rule, "", tenant).Check(t, 403)
	ts.Do("PUT", "/v1/groups/acme-g", `{"match":{"stream_prefix":"acme."}}`, apitest.IsJSON, tenant).Check(t, 201)
	for _, match := range []string{`{"stream_prefix":"new."}`, `{"stream_prefix":"bo"}`, `{"stream_prefix":"new"}`} {
		ts.Do("PUT", "/v1/groups/reader-g", `{"match":`+match+`}`, apitest.IsJSON, reader).Check(t, 403, "These streams expire")
	}
	ts.Do("PUT", "/v1/groups/reader-g", `{"match":{"category":"bolt.order"}}`, apitest.IsJSON, reader).Check(t, 201)
	ts.Do("DELETE", rule, "", ts.Operator()).Check(t, 204)

	old := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionSharedExpiry-1))
	for _, query := range []string{"", "?dry_run=true"} {
		old.Do("PUT", rule+query, after, apitest.IsJSON).Check(t, 400, "needs cluster version 11")
	}
}

// A shared rule restricts consumer groups before any tenant has a stream in its category.
func TestExpiry_FutureTenants(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/expiry/*.session-*", `{"after":"30d"}`, apitest.IsJSON).Check(t, 200)
	reader := ts.Token(t, "reader", event.Rights{Define: []string{"reader*"}, Read: []string{"*"}})
	writer := ts.Token(t, "writer", event.Rights{Define: []string{"writer*"}, Read: []string{"*"}, Append: []string{"*"}})
	ts.Require()
	const anyStream = `{"match":{"types":["Said"]}}`
	ts.Do("PUT", "/v1/groups/reader-g", anyStream, apitest.IsJSON, reader).Check(t, 403, "delete *.session-*")
	ts.Do("PUT", "/v1/groups/reader-g", `{"match":{"category":"order"}}`, apitest.IsJSON, reader).Check(t, 201)
	ts.Do("PUT", "/v1/groups/writer-g", anyStream, apitest.IsJSON, writer).Check(t, 201)
}

func TestExpiry_Rejected(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for path, why := range map[string]string{"session-1": "has a '-'", "$log": "is a system category"} {
		ts.Do("PUT", "/v1/expiry/"+path, `{"after":"30d"}`, apitest.IsJSON).Check(t, 400, why)
	}
	for _, body := range []string{``, `{}`, `{"after":"soon"}`, `{"after":"0d"}`, `{"after":30}`, `{"before":"30d"}`} {
		ts.Do("PUT", "/v1/expiry/session", body, apitest.IsJSON).Check(t, 400)
	}
	old := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionDeletions-1))
	for _, query := range []string{"", "?dry_run=true"} {
		old.Do("PUT", "/v1/expiry/session"+query, `{"after":"30d"}`, apitest.IsJSON).Check(t, 400, "needs cluster version 5")
	}
}

// Only administrators can read and set expiry rules. The delete permission is not enough.
func TestAccess_Expiry(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	cleaner := ts.Token(t, "cleaner", event.Rights{Delete: []string{"*"}, Read: []string{"*"}})
	ts.Require()
	ts.Do("PUT", "/v1/expiry/session", `{"after":"30d"}`, apitest.IsJSON, cleaner).Check(t, 403)
	ts.Do("DELETE", "/v1/expiry/session", "", cleaner).Check(t, 403)
	ts.Get("/v1/expiry", cleaner).Check(t, 403)
	ts.Do("PUT", "/v1/expiry/session", `{"after":"30d"}`, apitest.IsJSON, ts.Operator()).Check(t, 200)
}
