package httpapi_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/access"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/sample"
)

// otherTenants sort on both sides of "acme", and their names resemble it.
var otherTenants = []string{"acmeSECRET", "acme-SECRET", "SECRET"}

// tenantProjections follow docs/tenants.md, except that one index does not begin with the tenant. Some rows of "sums"
// stop, and "all" has rows that no tenant may read.
var tenantProjections = map[string]string{
	"tasks": `{"match":{"types":["Added","Done"]},"ends":{"Done":"true"},"indexes":{"n":["n"],"own":["tenant","nocase(title)"]},
		"when":{"Added":"{'tenant': event.stream.split('.')[0], 'title': event.data.title, 'n': event.data.n}"},
		"guards":{"Done":[{"rule":"has(state.n)"}]}}`,
	"sums": `{"match":{"types":["Added"]},"key":"event.stream.split('.')[0] + '.task-' + string(event.data.n)","init":{"n":0},
		"when":{"Added":"{'n': state.n + 6 / event.data.n}"},"indexes":{"n":["n"]}}`,
	"all": `{"key":"event.type"}`,
}

// tenantWorld is a node as the tenant acme sees it.
type tenantWorld struct {
	*apitest.Server
	t          *testing.T
	tokens     map[string]string // by tenant
	worker     string            // token of a service that all tenants share
	own        []uint64          // positions of acme's events
	checkpoint string            // of the change feed of "tasks"
	copied     map[string]string // the rows that this feed has produced
}

func newTenantWorld(t *testing.T, others ...string) *tenantWorld {
	w := &tenantWorld{Server: apitest.Serve(t, apitest.NewNode()), t: t, tokens: map[string]string{}}
	w.Registers(t, "Added", apitest.Registration)
	for _, name := range slices.Sorted(maps.Keys(tenantProjections)) {
		w.Do("PUT", "/v1/projections/"+name, tenantProjections[name], apitest.IsJSON).Check(t, 202)
		w.Store.Enforce()
	}
	w.Do("PUT", "/v1/groups/mailer", `{"start":"beginning"}`, apitest.IsJSON).Check(t, 201)
	w.Require()
	for _, name := range append([]string{"acme"}, others...) {
		rights := event.Rights{Tenants: []string{name + "."}, Delete: []string{name + ".*"}, Projections: []string{"tasks:" + name + ".*", "*:" + name + ".task-*"}}
		access.GrantTenants(&rights)
		w.tokens[name] = w.Token(t, name, rights)
	}
	w.worker = w.Token(t, "worker", event.Rights{Read: []string{"*"}, Append: []string{"*"}})
	return w
}

// tenantRequest is a request to a route, whose path parameters it replaces. In its texts, '~' is the tenant, and <N> is
// the position of acme's Nth latest event.
type tenantRequest struct{ route, path, body string }

func (d dice) tenantStream() string {
	return "~." + d.of("task-1", "task-2", "task-3", "task-4", "note-1", "budget")
}

func (d dice) tenantPrefix() string {
	return d.of("~.", "~.", "~.", "~.task-", "~.task-", "~.task-", "~.task-1", "~.*", "~", "")
}

func (d dice) tenantQuery() string {
	scope := d.of(`"stream_prefix":"~."`, `"stream_prefix":"`+d.tenantPrefix()+`"`, `"category":"~.task"`, `"streams":["~.task-1","`+d.of("~.budget", "~.*")+`"]`)
	return `{` + scope + `,"items":[` + d.of("", `{"types":["Done"]}`, `{"tags":["t:~.1"]}`, `{"tags":["t:~.*"]}`) + `]}`
}

func (d dice) tenantEvent(tags ...string) string {
	return fmt.Sprintf(`"type":%q,"id":"e%d","tags":[%q],"correlation_id":"c","data":{"title":"%s ~","n":%d}`,
		d.of("Added", "Added", "Added", "Added", "Done"), d.IntN(20), d.of(append(tags, "t:~.1", "t:~.2")...), d.of("Übersetze", "über", "Plan"), d.IntN(4))
}

// tenantTimer returns the member of an append that sets a timer.
func tenantTimer(key, tag string) string {
	return fmt.Sprintf(`,"timers":[{"key":%q,"in":"1h","events":[{"stream":"~.budget","type":"Due","tags":[%q]}]}]`, key, tag)
}

// intrusion returns a write to a tenant's own streams that uses acme's tags or timer keys.
func (d dice) intrusion() tenantRequest {
	const note = `"events":[{"stream":"~.note-1","type":"Noted"}]`
	key := d.of("acme.k", "acme.w", "k", "j")
	tagged := `"type":"Noted","tags":["t:acme.1"]` + d.of("", `,"erased":true`, `,"before_schemas":true`)
	return []tenantRequest{
		{"POST", "/v1/streams/~.note-1/events", "{" + tagged + "}"},
		{"POST", "/v1/append", `{"events":[{"stream":"~.note-1",` + tagged + `}]}`},
		{"POST", "/v1/append", "{" + note + tenantTimer(key, d.of("t:~.1", "t:~.1", "t:acme.1")) + "}"},
		{"POST", "/v1/append", "{" + note + `,"cancel_timers":["` + key + `/0"]}`},
		{"DELETE", "/v1/timers/" + key + "%2F0", ""},
	}[d.IntN(5)]
}

// workerRequest returns a request of a shared worker for acme. Like a workflow, it relies on tags and timer keys, and on
// no stream prefix.
func (d dice) workerRequest() tenantRequest {
	const note = `"events":[{"stream":"~.note-1","type":"Noted"}]`
	key := d.of("~.k", "~.w")
	return []tenantRequest{
		{"GET", "/v1/events?tag=t:~.1", ""},
		{"POST", "/v1/append", "{" + note + `,"conditions":[{"query":{"items":[{"tags":["t:~.1"]}]},"after":<1>}]}`},
		{"POST", "/v1/append", "{" + note + tenantTimer(key, "t:~.1") + "}"},
		{"POST", "/v1/append", "{" + note + `,"cancel_timers":["` + key + `/0"]}`},
		{"GET", "/v1/timers/" + key + "%2F0", ""},
	}[d.IntN(5)]
}

// workerPages is like pages, with the shared worker's token.
func (w *tenantWorld) workerPages(r tenantRequest) string {
	own := w.tokens["acme"]
	defer func() { w.tokens["acme"] = own }()
	w.tokens["acme"] = w.worker
	return w.pages(r)
}

// tenantRequests returns the query string and the body of a random request for each route that returns a tenant's data.
func (d dice) tenantRequests() map[string][2]string {
	at := fmt.Sprintf("<%d>", d.IntN(6))
	past := d.of("", "", "&at_position="+at)
	events := d.of("stream_prefix="+d.tenantPrefix(), "stream_prefix=~.", "category=~.task") + d.of("", "&type=Done", "&tag=t:~.1", "&tag=t:~.*", "&correlation_id=c")
	order := d.of(past, "&index=n", "&index=n&order=desc", `&index=n&match={"n":1}`, `&index=own&match={"tenant":"`+d.of("~", "SECRET")+`"}`)
	where := d.of("", "&where=state.n>1", "&where=nocase(state.title).contains('%C3%BCber')")
	condition := d.of(`{"query":`+d.tenantQuery()+`,"after":`+at+`}`, `{"query":`+d.tenantQuery()+`,"basis":"`+at+`@LOG"}`,
		`{"projection":"tasks","stream":"`+d.tenantStream()+`","basis":"`+at+`@LOG"}`)
	timers := d.of("", tenantTimer(d.of("~.k", "k", "j"), "t:~.1"))
	return map[string][2]string{
		"POST /v1/streams/{stream}/events": {"", "{" + d.tenantEvent() + "}"},
		"POST /v1/append":                  {"", `{"events":[{"stream":"` + d.tenantStream() + `",` + d.tenantEvent() + `}],"conditions":[` + d.of("", condition, condition) + `]` + timers + `}`},
		"DELETE /v1/streams/{stream}":      {d.of("", "dry_run=true", "before=2")},
		"DELETE /v1/streams":               {d.of("prefix=~.note", "dry_run=true&prefix="+d.tenantPrefix())},
		"GET /v1/timers/{id}":              {},
		"DELETE /v1/timers/{id}":           {},

		"GET /v1/events":  {events + past + "&limit=3" + d.of("", "&order=desc", "&text=plan", "&projection=sums&row=~.task-1", "&projection=all&row=Added")},
		"POST /v1/query":  {"limit=3" + past + d.of("", "&order=desc", "&basis="+at), `{"query":` + d.tenantQuery() + `}`},
		"POST /v1/reads":  {"", `{"id":1,"target":"/v1/streams/` + d.tenantStream() + `/events"}` + "\n"},
		"GET /v1/counts":  {events + past + "&parts=1"},
		"GET /v1/names":   {"limit=2&kind=" + d.of("category", "category", "category&order=events", "tag")},
		"GET /v1/streams": {"limit=2&prefix=" + d.tenantPrefix() + past},

		"HEAD /v1/streams/{stream}":                 {},
		"GET /v1/streams/{stream}/events":           {"limit=3" + past},
		"GET /v1/streams/{stream}/events/{version}": {},
		"GET /v1/streams/{stream}/ids/{id}":         {},
		"GET /v1/streams/{stream}/state":            {"origins=true" + past},
		"GET /v1/events/{position}":                 {},
		"GET /v1/events/{position}/changes":         {},
		"GET /v1/events/{position}/decision":        {},
		"GET /v1/events/{position}/groups":          {},

		"GET /v1/projections/{name}/rows":               {"limit=2&count=true&prefix=" + d.tenantPrefix() + order + where},
		"GET /v1/projections/{name}/rows/{key}":         {"origins=true" + past},
		"GET /v1/projections/{name}/rows/{key}/history": {"preview=99"},
		"GET /v1/projections/{name}/changes":            {"prefix=" + d.tenantPrefix()},
		"GET /v1/projections/{name}":                    {"failures=all"},
		"GET /v1/projections":                           {},
		"GET /v1/types":                                 {},
		"GET /v1/types/{type}/schemas/{number}":         {},
		"GET /v1/attention":                             {},
		"GET /v1/refusals":                              {},
		"GET /v1/whoami":                                {},
	}
}

// ofTheLog lists the routes whose responses describe the cluster or its Merkle tree. They differ between any two nodes,
// but must not contain the names or data of other tenants. /mcp only calls other routes with the caller's token.
var ofTheLog = regexp.MustCompile(`^\w+ /(readyz|healthz|metrics|mcp|clients/.*|v1/(usage|cluster|limits|openapi.json|keys|sign-in|tree/.*|receipts/.*|events/\{position\}/record))$`)

var pathParameter = regexp.MustCompile(`\{\w+\}`)

func (d dice) tenantRequest(route string) tenantRequest {
	_, path, _ := strings.Cut(route, " ")
	path = strings.NewReplacer("timers/{id}", "timers/"+d.of("~.k", "k", "j")+"%2F0", "{id}", fmt.Sprint("e", d.IntN(20)), "{stream}", d.tenantStream(), "{type}", "Added",
		"{key}", d.of(d.tenantStream(), "~.task-1", "~.task-2", "SECRET.task-1", "Added"), "{name}", d.of("tasks", "tasks", "sums", "all"),
		"{position}", fmt.Sprintf("<%d>", d.IntN(6)), "{version}", d.of("1", "3", "5")).Replace(path)
	more := d.tenantRequests()[route]
	return tenantRequest{route, pathParameter.ReplaceAllString(path, "1") + "?" + more[0], more[1]}
}

func (w *tenantWorld) send(tenant string, r tenantRequest) apitest.Answer {
	pairs := []string{"~", tenant, "@LOG", "@" + apitest.LogID}
	for n := 0; n < 6 && len(w.own) > 0; n++ {
		pairs = append(pairs, fmt.Sprintf("<%d>", n), fmt.Sprint(w.own[max(0, len(w.own)-1-n)]))
	}
	fill := strings.NewReplacer(pairs...).Replace
	method, _, _ := strings.Cut(r.route, " ")
	media := apitest.IsJSON
	if r.route == "POST /v1/reads" {
		media = "Content-Type: application/x-ndjson"
	}
	a := w.Do(method, fill(r.path), fill(r.body), media, w.tokens[tenant])
	if a.Status == http.StatusCreated && tenant == "acme" {
		var appended struct {
			Last uint64 `json:"last_position"`
		}
		w.decode(a, &appended)
		w.own = append(w.own, appended.Last)
	}
	if tenant == "acme" && strings.Contains(a.Body, "SECRET") {
		w.t.Fatalf("%v: got %s, want nothing of other tenants", r, a.Body)
	}
	return a
}

func (w *tenantWorld) decode(a apitest.Answer, into any) {
	if err := json.Unmarshal([]byte(a.Body), into); err != nil || a.Status >= 300 {
		w.t.Fatalf("got %d %s, %v, want a JSON result", a.Status, a.Body, err)
	}
}

var (
	logPosition = regexp.MustCompile(`((?:position|as_of|after|before|head|basis|checkpoint|through)(?:":"?|=| ))(\d+)`)
	indexCursor = regexp.MustCompile(`cairn-index\.[\w-]+`)
	// ofTheNode matches times, log IDs, the progress of builds, and the position up to which a page has checked for removals.
	ofTheNode = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z|[0-9a-f]{8}-[0-9a-f-]{27}|"position":\d+,"head":\d+,"progress":[\d.]+|,"(rate|seconds_left)":\d+|"replayed":\d+|&basis=\d+(%40)?`)
)

// normal replaces each position with the number of acme's events up to it, and each encrypted cursor with its length.
func (w *tenantWorld) normal(text string) string {
	text = indexCursor.ReplaceAllStringFunc(text, func(cursor string) string { return fmt.Sprint(len(cursor)) })
	return logPosition.ReplaceAllStringFunc(ofTheNode.ReplaceAllString(text, ""), func(found string) string {
		parts := logPosition.FindStringSubmatch(found)
		position, _ := strconv.ParseUint(parts[2], 10, 64)
		rank, _ := slices.BinarySearch(w.own, position+1)
		return fmt.Sprint(parts[1], "#", rank)
	})
}

// pages returns all pages of a response, which shows what their cursors contain.
func (w *tenantWorld) pages(r tenantRequest) (all string) {
	for first := r.path; ; {
		a := w.send("acme", r)
		all += fmt.Sprintln(a.Status, a.Header.Get("Etag"), a.Header.Get("Cairn-Warning"), w.normal(a.Body))
		var page struct{ Next string }
		if json.Unmarshal([]byte(a.Body), &page) != nil || page.Next == "" {
			return all
		}
		r.path = page.Next
		if !strings.HasPrefix(page.Next, "/") {
			r.path = first + "&after=" + url.QueryEscape(page.Next)
		}
	}
}

// subscriptions returns the events that a new subscriber receives, and the rows of a copy that follows the change feed.
func (w *tenantWorld) subscriptions() string {
	var changes struct {
		Rows []struct {
			Key   string
			State json.RawMessage
		}
		Ended               []string
		Compare, Checkpoint string
	}
	w.decode(w.send("acme", tenantRequest{route: "GET", path: "/v1/projections/tasks/changes?prefix=~." + w.checkpoint}), &changes)
	w.checkpoint = "&after=" + changes.Checkpoint
	if changes.Compare != "" {
		w.copied = map[string]string{}
		w.decode(w.send("acme", tenantRequest{route: "GET", path: "/v1/projections/tasks/rows?prefix=~."}), &changes)
	}
	for _, key := range changes.Ended {
		delete(w.copied, key)
	}
	for _, row := range changes.Rows {
		w.copied[row.Key] = string(row.State)
	}
	tail := w.Follow(w.HTTP1, "/v1/events?stream_prefix=acme.", apitest.AsEventStream, w.tokens["acme"])
	defer tail.Close()
	positions, _ := tail.History()
	var ranks []int
	for _, position := range positions {
		ranks = append(ranks, slices.Index(w.own, position))
	}
	return fmt.Sprint(w.copied, ranks)
}

func (w *tenantWorld) erase(prefix string) {
	a := w.Do("POST", "/v1/erasures", `{"stream_prefix":"`+prefix+`","reason":"test"}`, apitest.IsJSON, w.Operator())
	if a.Status >= 300 && a.Status != http.StatusNotFound {
		w.t.Fatalf("erase %s: got %d %s, want an erasure", prefix, a.Status, a.Body)
	}
	w.Store.Enforce()
}

// disturb lets another tenant write, or offboards it.
func (w *tenantWorld) disturb(d dice) {
	other := d.of(otherTenants...)
	switch n := d.IntN(60); {
	case n == 0:
		w.erase(other + ".")
		w.Do("DELETE", "/v1/streams?prefix="+other+".", "", w.Operator()).Check(w.t, 200)
	case n < 20:
		w.send(other, d.tenantRequest(d.of("POST /v1/append", "POST /v1/append", "DELETE /v1/streams/{stream}", "DELETE /v1/timers/{id}")))
	case n < 35:
		w.send(other, d.intrusion())
	default:
		w.send(other, tenantRequest{"POST", "/v1/streams/" + d.tenantStream() + "/events", "{" + d.tenantEvent("t:~.*") + "}"})
	}
}

// The model is a node with only one tenant. On every route, that tenant's token gets the same responses from a node that
// it shares with others, apart from positions and times. So does a shared worker that acts for the tenant, although the
// others try to use the tenant's tags and timer keys.
func TestTenants_Model(t *testing.T) {
	sample.Long(t)
	d := dice{rand.New(rand.NewPCG(sample.Seed(t), 0))}
	routes := slices.Sorted(maps.Keys(d.tenantRequests()))
	frequent := slices.Repeat([]string{"POST /v1/streams/{stream}/events", "POST /v1/append", "GET /v1/projections/{name}/rows", "GET /v1/streams/{stream}/ids/{id}"}, 3)
	succeeded := map[string]bool{}
	for range sample.Size(2, 10) {
		shared, alone := newTenantWorld(t, otherTenants...), newTenantWorld(t)
		compare := func(r tenantRequest) {
			got, want := shared.pages(r), alone.pages(r)
			if got != want || got[0] == '5' {
				t.Fatalf("%v\nbeside others: %s\nalone: %s", r, got, want)
			}
			succeeded[r.route] = succeeded[r.route] || got[0] == '2'
		}
		compare(tenantRequest{"POST", "/v1/streams/~.budget/events", `{"type":"Opened"}`})
		for range 12 {
			for _, route := range slices.Concat(frequent, routes) {
				if d.IntN(2) == 0 {
					shared.disturb(d)
				}
				compare(d.tenantRequest(route))
			}
			for range 8 {
				shared.send(d.of(otherTenants...), d.intrusion())
				r := d.workerRequest()
				if got, want := shared.workerPages(r), alone.workerPages(r); got != want || got[0] == '5' {
					t.Fatalf("worker: %v\nbeside others: %s\nalone: %s", r, got, want)
				}
			}
			if d.IntN(4) == 0 {
				shared.erase("acme.task-2")
				alone.erase("acme.task-2")
			}
			if got, want := shared.subscriptions(), alone.subscriptions(); got != want {
				t.Fatalf("subscriptions beside others: %s\nalone: %s", got, want)
			}
		}
		shared.checkOtherRoutes(d, routes)
	}
	for _, route := range routes {
		if !succeeded[route] {
			t.Errorf("%s never succeeded, so only its errors were compared", route)
		}
	}
}

// checkOtherRoutes requires that each route is compared, describes the log, or is forbidden. It also requests the
// positions of other tenants' events.
func (w *tenantWorld) checkOtherRoutes(d dice, compared []string) {
	for _, r := range httpapi.Routes() {
		route := r.Method + " " + r.Path
		for n := uint64(0); n < 10 && strings.Contains(route, "{position}"); n++ {
			w.send("acme", tenantRequest{route: route, path: strings.Replace(r.Path, "{position}", fmt.Sprint(w.Store.Last()-n), 1)})
		}
		if slices.Contains(compared, route) {
			continue
		}
		if a := w.send("acme", d.tenantRequest(route)); a.Status != http.StatusForbidden && !ofTheLog.MatchString(route) {
			w.t.Errorf("%s: got status %d, want 403 or an entry in tenantRequests", route, a.Status)
		}
	}
}
