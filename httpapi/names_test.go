package httpapi_test

import (
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/group"
	"cairn/fsm/projection"
	"cairn/httpapi/apitest"
)

// Every route that accepts stream or category names rejects those that no stream can ever match.
func TestNames_Rejected(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const never = "can never match"
	for _, c := range []struct{ method, path, body, says string }{
		{"GET", "/v1/events?category=bank-account", "", `use the stream prefix \"bank-account-\"`},
		{"GET", "/v1/events?category=bank-account&follow=true", "", never},
		{"GET", "/v1/events?category=bank&stream_prefix=order-", "", never},
		{"GET", "/v1/counts?category=bank-account", "", never},
		{"POST", "/v1/query", `{"query":{"category":"bank","streams":["order-1"]}}`, never},
		{"PUT", "/v1/projections/p", `{"match":{"category":"bank-account"}}`, "match.category"},
		{"PUT", "/v1/projections/p?force=true", `{"match":{"category":"bank","streams":["bank-1","order-1"]}}`, "match.streams[1]"},
		{"PUT", "/v1/projections/p", `{"guards":{"Paid\n":[{"rule":"true"}]}}`, never},
		{"POST", "/v1/projections/try", `{"match":{"category":"bank-account"}}`, never},
		{"PUT", "/v1/groups/g", `{"match":{"category":"bank-account"}}`, never},
		{"PUT", "/v1/groups/g", `{"key":"tag:a\tb"}`, never},
		{"PUT", "/v1/processes/p", `{"key":"order","begins":"Placed","hears":["Paid\n"]}`, "control characters"},
		{"POST", "/v1/tokens", `{"name":"t","work":["Mailer"]}`, never},
		{"POST", "/v1/tokens", `{"name":"t","projections":["a b"]}`, never},
		{"POST", "/v1/tokens", `{"name":"t","append":["a-*:` + strings.Repeat("T", event.MaxType+1) + `"]}`, never},
		{"POST", "/v1/erasures?dry_run=true", `{"tags":["who:1\n"]}`, "control characters"},
		{"POST", "/v1/erasures?dry_run=true", `{"stream":"a-1\r"}`, "control characters"},
	} {
		if a := ts.Do(c.method, c.path, c.body, apitest.IsJSON, ts.Operator()); a.Status/100 != 4 || !strings.Contains(a.Body, c.says) {
			t.Errorf("%s %s %s: got %d %s, want a refusal with %s", c.method, c.path, c.body, a.Status, a.Body, c.says)
		}
	}
	if n := ts.Store.Count(); n != 1 {
		t.Errorf("the log has %d events, want only its first", n)
	}
}

// Definitions from an earlier release may contain names that can never match. They stay active and can be reapplied with a
// warning, but any change must also fix the names.
func TestNames_Stored(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	store := func(stream, typ string, body any) {
		t.Helper()
		c, err := event.SystemCommand(stream, typ, body)
		if err != nil {
			t.Fatal(err)
		}
		if o, err := ts.Store.ProposeSystem(t.Context(), c); err != nil || !o.OK() {
			t.Fatalf("%s: %+v, %v", typ, o, err)
		}
	}
	const match, warned = `{"match":{"category":"bank-account"}`, `"warnings":["match.category: \"bank-account\" can never match`
	p, err := projection.ParseDefinition("p", []byte(match+"}"))
	if err != nil {
		t.Fatal(err)
	}
	g, _, err := group.Parse("g", []byte(match+"}"), nil)
	if err != nil {
		t.Fatal(err)
	}
	store(event.StreamProjections, event.TypeProjectionDefined, event.ProjectionDefined{Name: "p", Definition: p.Canonical(), Engine: 1})
	store(event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{Name: "g", Definition: g.Canonical()})
	ts.Token(t, "old", event.Rights{Work: []string{"Mailer"}})
	ts.Get("/v1/tokens", ts.Operator()).Check(t, 200, `"warnings":["work[0]: can never match`)
	for path, changed := range map[string]string{"/v1/projections/p": `,"init":{"n":0}}`, "/v1/groups/g": `,"lease":"1m"}`} {
		ts.Get(path).Check(t, 200, warned)
		ts.Get(path[:len(path)-2]).Check(t, 200, warned)
		if a := ts.Do("PUT", path, match+"}", apitest.IsJSON); a.Status/100 != 2 || !strings.Contains(a.Body, warned) {
			t.Errorf("%s, unchanged: got %d %s, want it taken with a warning", path, a.Status, a.Body)
		}
		if a := ts.Do("PUT", path, match+changed, apitest.IsJSON); a.Status/100 != 4 {
			t.Errorf("%s, changed: got %d %s, want a refusal", path, a.Status, a.Body)
		}
	}
	if a := ts.Do("PUT", "/v1/projections/p", `{"match":{"stream_prefix":"bank-account-"}}`, apitest.IsJSON); a.Status != 202 || strings.Contains(a.Body, "warnings") {
		t.Errorf("mended: got %d %s", a.Status, a.Body)
	}
	ts.Do("PUT", "/v1/groups/h", `{"match":{"streams":["account-*"]}}`, apitest.IsJSON).Check(t, 201, "is not a pattern")
}
