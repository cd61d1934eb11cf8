package httpapi_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"cairn/httpapi/apitest"
)

var (
	teamsSeed = flag.Uint64("teams-seed", 1, "seed of the first run of TestTeams_Model")
	teamsRuns = flag.Uint64("teams-runs", 2, "runs of TestTeams_Model")
)

// dice generates random team requests.
type dice struct{ *rand.Rand }

func (d dice) of(texts ...string) string { return texts[d.IntN(len(texts))] }

func (d dice) match() string {
	var members []string
	for _, choices := range [][]string{
		{`"category":"billing"`, `"category":"public"`, `"category":"shop"`},
		{`"stream_prefix":"billing"`, `"stream_prefix":"public-"`, `"stream_prefix":"s"`},
		{`"streams":["billing-1","public-1"]`, `"streams":["billing-1","shop-1"]`},
		{`"within":["billing*"]`, `"within":["billing*","public-*"]`, `"within":["billing*","shop-*"]`, `"within":["*"]`},
		{`"types":["Common"]`, `"types":["shop.Placed","billing.Paid"]`},
		{`"tags":["order:1"]`},
	} {
		if d.IntN(4) == 0 {
			members = append(members, d.of(choices...))
		}
	}
	return `"match":{` + strings.Join(members, ",") + "}"
}

func (d dice) projection() string {
	return "{" + d.match() + d.of("", `,"key":"event.type"`) + d.of("", "", ","+refusing, `,"when":{"*":"{'n': int(event.data.a)}"}`) + "}"
}

func (d dice) schema(typ string) (request, body string) {
	number := d.of("1", "2")
	if body = `{"schema":{"type":"object","required":["` + d.of("a", "a", "b") + `"]}}`; number == "2" {
		body = `{"schema":{"type":"object"},"upcast":"{'a': data.a, 'b': 1}","examples":[{"old":{"a":"x","b":1},"new":{"a":"x","b":1}}]}`
	}
	return "PUT /v1/types/" + typ + "/schemas/" + number + d.of("", "?dry_run=true", "?stop_rows=true"), body
}

// billing returns a random request by the billing team, for its own resources or those of the shop team.
func (d dice) billing(last uint64) (request, body string) {
	name := d.of("billing_a", "billing_b", "billing_wide", "shop_a")
	switch d.IntN(12) {
	case 0, 1:
		return "PUT /v1/projections/" + name + d.of("", "?force=true"), d.projection()
	case 2:
		return "POST /v1/projections/try", d.projection()
	case 3:
		return "PUT /v1/groups/" + name, "{" + d.match() + `,"start":"beginning"}`
	case 4:
		return "PUT /v1/processes/" + d.of(name, "billing_p"), `{"key":"order","begins":"Common","hears":["shop.Placed"]}`
	case 5:
		return d.schema(d.of("billing.Paid", "billing.Taken", "shop.Placed", "Common"))
	case 6:
		return "POST /v1/streams/billing-1/events", `{"type":"` + d.of("billing.Paid", "Common") + `","tags":["order:1"],"data":{"a":"own"}}`
	case 7, 8:
		return "POST /v1/groups/" + d.of(name, "billing_p") + "/lease", `{"max":10,"run":10}`
	case 9:
		return d.of("DELETE /v1/projections/"+name, "DELETE /v1/groups/"+name, "POST /v1/groups/"+name+"/pause"), ""
	}
	at := fmt.Sprint(1 + d.Uint64N(last))
	return "GET " + d.of("/v1/projections", "/v1/groups", "/v1/attention", "/v1/refusals", "/v1/projections/"+name, "/v1/projections/"+name+"/rows",
		"/v1/projections/"+name+"/rows/Common/history?preview=99", "/v1/groups/"+name+"/parked", "/v1/events/"+at+"/changes", "/v1/events/"+at+"/groups"), ""
}

// shop returns a random legitimate request by the shop team.
func (d dice) shop() (request, body string) {
	switch d.IntN(8) {
	case 0:
		return "PUT /v1/projections/shop_a", `{"match":{"within":["shop*","public-*"]}` + d.of("", `,"key":"event.type"`, `,"guards":{"*":[{"rule":"!has(state.a)"}]}`) + "}"
	case 1:
		return d.of("PUT /v1/groups/shop_a", "PUT /v1/groups/shop_b"), `{"match":{"category":"shop"},"start":"beginning"}`
	case 2:
		return d.schema("shop.Placed")
	case 3:
		return d.of("GET /v1/projections/shop_a/rows", "GET /v1/events?category=shop", "GET /v1/events?category=public", "DELETE /v1/streams/shop-1"), ""
	case 4:
		return "POST /v1/groups/shop_a/lease", `{"max":10}`
	case 5:
		return "POST /v1/streams/public-1/events", `{"type":"Common","tags":["order:1"],"data":{"a":"open"}}`
	}
	return "POST /v1/streams/" + d.of("shop-1", "shop-SECRET") + "/events",
		`{"type":"` + d.of("shop.Placed", "Common", "billing.Taken") + `","tags":["order:1","SECRET"],"data":{"a":"SECRET"}}`
}

// varying matches the values that depend on other teams' events or on chance: positions, times and IDs.
var varying = regexp.MustCompile(`"(\w*position|as_of|head|fence|generation|defined|after|cursor|first|last|through)":\d+|position \d+|"basis":"\d+|` +
	`"(id|rules_id|time|oldest|expires_in|deletion)":"[^"]*"`)

// The model is a cluster without the billing team. Whatever billing defines, the shop gets the same responses as in the
// model, and billing never sees the shop's marked data.
func TestTeams_Model(t *testing.T) {
	for seed := *teamsSeed; seed < *teamsSeed+*teamsRuns; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			d, shared, alone := dice{rand.New(rand.NewPCG(seed, 0))}, serveTeams(t), serveTeams(t)
			for _, ts := range []*teams{shared, alone} {
				ts.must(ts.shop, "POST /v1/streams/shop-2/events", `{"type":"billing.Taken","data":{"a":"SECRET"}}`)
				ts.must(ts.admin, "PUT /v1/projections/billing_wide", `{"key":"event.type"}`)
				ts.must(ts.admin, "PUT /v1/groups/billing_wide", `{"start":"beginning"}`)
			}
			for range 100 {
				for range 4 {
					request, body := d.billing(shared.Store.Last())
					a := shared.as(shared.billing, request, body)
					t.Log("billing:", request, body, a.Status)
					if strings.Contains(a.Body, "SECRET") || a.Status >= 500 {
						t.Fatal(a.Body)
					}
					shared.Store.Enforce()
				}
				request, body := d.shop()
				t.Log("shop:", request, body)
				var got []string
				for _, ts := range []*teams{shared, alone} {
					a := ts.as(ts.shop, request, body)
					if ts.Store.Enforce(); a.Status == 202 { // activation may finish before or after the response
						a = ts.as(ts.shop, request, body)
					}
					if a.Status < 300 && strings.HasPrefix(request, "PUT /v1/types") && !strings.Contains(request, "dry_run") {
						a = apitest.Answer{}
					}
					got = append(got, fmt.Sprint(a.Status, varying.ReplaceAllString(a.Body, "")))
				}
				if got[0] != got[1] {
					t.Fatalf("beside billing: %s\nalone: %s", got[0], got[1])
				}
			}
		})
	}
}
