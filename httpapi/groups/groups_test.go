package groups_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/eventually"
)

// Checks which settings of an existing consumer group can be changed, and the errors for the others.
func TestGroup_Define(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"types":["B","A"]},"key":"correlation_id"}`)
	put := func(status int, body, want string) {
		t.Helper()
		if a := w.Do("PUT", "/v1/groups/mailer", body, apitest.IsJSON); a.Status != status || !strings.Contains(a.Body, want) {
			t.Errorf("%s: %d %s", body, a.Status, a.Body)
		}
	}
	_, before := w.Store.Machine.Applied()
	put(200, `{"match":{"types":["A","B"]},"key":"correlation_id","start":"beginning"}`, `"lease":"30s"`)
	if _, after := w.Store.Machine.Applied(); after != before {
		t.Error("the same definition was written again")
	}
	put(200, `{"match":{"types":["A","B"]},"key":"correlation_id","lease":"1h","on_failure":"skip","attempts":3}`, `"lease":"1h"`)
	put(200, `{"match":{"types":["C","A","B"]},"key":"correlation_id"}`, `"types":["A","B","C"]`)
	put(422, `{"match":{"types":["A","B"]},"key":"correlation_id"}`, `"path":"match"`)
	put(422, `{"match":{"types":["A","B"]}}`, `"path":"key"`)
	put(422, `{"lease":"1"}`, "such as")
	put(422, `{"leese":"1s"}`, "leese")
	for start, status := range map[string]int{`"now"`: 201, `"beginning"`: 201, `2`: 201, `"2@` + apitest.LogID + `"`: 201, `"2@other"`: 409, `99`: 409, `"soon"`: 422} {
		name := fmt.Sprintf("/v1/groups/g%.20x", start)
		if a := w.Do("PUT", name, `{"start":`+start+`}`, apitest.IsJSON); a.Status != status {
			t.Errorf("start %s: %d %s", start, a.Status, a.Body)
		}
	}
	w.Want(204, w.Do("DELETE", "/v1/groups/mailer", ""))
	for _, verb := range []string{"DELETE", "GET"} {
		if a := w.Do(verb, "/v1/groups/mailer", ""); a.Status != 404 || !strings.Contains(a.Body, "cairn group put") {
			t.Errorf("%s of none: %d %s", verb, a.Status, a.Body)
		}
	}
	w.Want(404, w.Post("/v1/groups/mailer/lease", `{}`))
}

// After a definition changes, the group delivers exactly the events after its cursor that match the new filter.
func TestGroup_NewMatch(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"types":["A","B"]},"lease":"10s"}`)
	add := func(stream, typ string) uint64 {
		return w.Store.AddEvents(event.Event{Stream: stream, Type: typ, Data: []byte(`{}`), Time: w.Now.Load()})
	}
	put := func(types string) {
		t.Helper()
		w.Want(200, w.Do("PUT", "/v1/groups/mailer", `{"match":{"types":`+types+`},"lease":"10s"}`, apitest.IsJSON))
	}
	leased := func(want ...uint64) (all []apitest.Delivered) {
		t.Helper()
		all = w.Lease(`{"max":10}`)
		var got []uint64
		for _, d := range all {
			got = append(got, d.Event.Position)
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		return all
	}
	first := add("order-1", "A")
	if code := w.Settled(leased(first)[0], apitest.Done); code != "" {
		t.Fatal(code)
	}
	early := add("order-1", "C")
	leased() // also marks the group as idle
	put(`["A","B","C"]`)
	if code := w.Settled(leased(early)[0], apitest.Done); code != "" {
		t.Fatal(code)
	}

	// A leased event no longer matches the group, and later events wait for it.
	open, last := add("order-1", "B"), uint64(0)
	add("order-1", "B")
	other := add("order-2", "B")
	held := leased(open, other)
	last = add("order-1", "A")
	narrow := `{"match":{"types":["A"]},"lease":"10s"%s}`
	if a := w.Do("PUT", "/v1/groups/mailer", fmt.Sprintf(narrow, ""), apitest.IsJSON); a.Status != 422 || !strings.Contains(a.Body, "An outdated application may be redefining it") {
		t.Errorf("%d %s", a.Status, a.Body)
	}
	w.Want(200, w.Do("PUT", "/v1/groups/mailer", fmt.Sprintf(narrow, fmt.Sprintf(`,"replaces":%d`, w.Group().Defined)), apitest.IsJSON))
	if code := w.Settled(held[1], `"result":"park"`); code != "" {
		t.Fatal(code)
	}
	leased()
	w.Now.Add(int64(11 * time.Second))
	if code := w.Settled(leased(last)[0], apitest.Done); code != "" {
		t.Fatal(code)
	}
	if g := w.Group(); g.Parked != 1 || g.UnderWay+g.Waiting != 0 {
		t.Errorf("%+v", g)
	}
	w.Want(200, w.Post("/v1/groups/mailer/parked/retry", `{}`))
	leased()
	if g := w.Group(); g.Parked+g.UnderWay+g.Waiting != 0 {
		t.Errorf("%+v", g)
	}
}

// A change to a consumer group can specify the definition that it replaces, for optimistic concurrency.
func TestGroup_Replaces(t *testing.T) {
	w := apitest.ServeWork(t, "")
	put := func(status int, types, replaces string) {
		t.Helper()
		w.Want(status, w.Do("PUT", "/v1/groups/mailer", fmt.Sprintf(`{"match":{"types":[%s]},"replaces":%s}`, types, replaces), apitest.IsJSON))
	}
	put(409, `"A"`, "7")
	put(201, `"A"`, "0")
	put(200, `"A"`, "0") // a retry, as if the first response was lost
	put(409, `"A","B"`, "0")
	first := fmt.Sprint(w.Group().Defined)
	put(200, `"A","B"`, first)
	put(409, `"A","C"`, first)
	if g := w.Group(); !strings.Contains(string(g.Match), `["A","B"]`) {
		t.Errorf("%s", g.Match)
	}
	// Omitted settings are preserved, so an older client does not reset settings that it does not know.
	set := func(settings string) {
		w.Want(200, w.Do("PUT", "/v1/groups/mailer", fmt.Sprintf(`{%s,"replaces":%d}`, settings, w.Group().Defined), apitest.IsJSON))
	}
	set(`"lease":"1d","attempts":3`)
	set(`"on_failure":"skip"`)
	if g := w.Group(); string(g.Match) != `{"types":["A","B"]}` || g.Lease != "24h" || g.Attempts != 3 || g.OnFailure != "skip" {
		t.Errorf("got %+v", g.GroupDefinition)
	}
}

func TestGroup_NewMatchNeedsClusterVersion(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionMatches-1))
	ts.Do("PUT", "/v1/groups/mailer", `{"match":{"types":["A"]}}`, apitest.IsJSON)
	if a := ts.Do("PUT", "/v1/groups/mailer", `{"match":{"types":["A","B"]}}`, apitest.IsJSON); a.Status != 422 || !strings.Contains(a.Body, "define a group with another name") {
		t.Errorf("%d %s", a.Status, a.Body)
	}
}

// Consumer groups are rejected until the cluster version supports them.
func TestGroup_OlderCluster(t *testing.T) {
	n := apitest.NewNodeAt(event.ClusterVersionGroups - 1)
	ts := apitest.Serve(t, n)
	for _, a := range []apitest.Answer{
		ts.Do("PUT", "/v1/groups/g", `{}`, apitest.IsJSON), ts.Post("/v1/cluster/resume", `{}`),
		ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"}],"settles":[{"group":"g","position":1,"fence":2}]}`),
		ts.Post("/v1/tokens", `{"name":"w","work":["g"]}`, ts.Operator()),
	} {
		if a.Status != 400 || !strings.Contains(a.Body, "cairn cluster upgrade") {
			t.Errorf("%d %s", a.Status, a.Body)
		}
	}
	if n.Count() != 1 {
		t.Error("something was written that older nodes don't know")
	}
}

// Moving a consumer group's position (a seek) completes once the workers have finished their leased events.
func TestGroup_Seek(t *testing.T) {
	w := apitest.ServeWork(t, `{"lease":"10m"}`)
	w.AddEvents("a", "b", "c")
	got := w.Lease(`{}`)
	sought := make(chan apitest.Answer, 1)
	go func() { sought <- w.Post("/v1/groups/mailer/seek", `{"position":0}`) }()
	for !w.Group().Paused {
		time.Sleep(time.Millisecond)
	}
	if more := w.Lease(`{}`); len(more) != 0 {
		t.Errorf("handed out while the group is to begin anew: %+v", more)
	}
	select {
	case a := <-sought:
		t.Errorf("did not wait: %s", a.Body)
	default:
	}
	w.Settled(got[0], apitest.Done)
	if a := w.Want(200, <-sought); !strings.Contains(a.Body, `"waiting":3`) || strings.Contains(a.Body, "paused") {
		t.Errorf("%s", a.Body)
	}
	w.Now.Add(int64(time.Hour))
	last := w.AddEvents("d")
	at := time.Unix(0, w.Now.Load()).UTC().Format(time.RFC3339)
	w.Want(200, w.Post("/v1/groups/mailer/seek", `{"time":"`+at+`"}`))
	if got := w.Lease(`{"max":9}`); len(got) != 1 || got[0].Event.Position != last {
		t.Errorf("from a time on: %+v", got)
	}
	for _, body := range []string{`{}`, `{"position":1,"time":"` + at + `"}`, `{"to":1}`, `{"position":-1}`} {
		w.Want(400, w.Post("/v1/groups/mailer/seek", body))
	}
	w.Want(409, w.Post("/v1/groups/mailer/seek", `{"position":999}`))
	w.Store.Set(func() { w.Store.Indexed = cluster.ErrNoLeader })
	w.Want(503, w.Post("/v1/groups/mailer/seek", `{"time":"`+at+`"}`)) // there may be events that this node lacks
}

// No manual repair is needed if the node fails while it moves a consumer group, or if an operator pauses the group meanwhile.
func TestGroup_SeekAbandoned(t *testing.T) {
	w := apitest.ServeWork(t, `{"lease":"10m"}`)
	w.AddEvents("a", "b")
	got := w.Lease(`{}`)
	seek := func(ctx context.Context) chan int {
		ended := make(chan int, 1)
		go func() {
			req, err := http.NewRequestWithContext(ctx, "POST", w.URL+"/v1/groups/mailer/seek", strings.NewReader(`{"position":0}`))
			if err != nil {
				t.Error(err)
			}
			req.Header.Set("Content-Type", "application/json")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				ended <- 0
				return
			}
			resp.Body.Close()
			ended <- resp.StatusCode
		}()
		eventually.True(t, "the group is paused for the move", func() bool { return w.Group().Paused })
		return ended
	}
	ctx, cancel := context.WithCancel(t.Context())
	abandoned := seek(ctx)
	cancel()
	<-abandoned
	w.Now.Add(int64(35 * time.Second))
	if w.Group().Paused || len(w.Lease(`{}`)) != 1 {
		t.Error("the group stays paused")
	}
	sought := seek(t.Context())
	w.Want(200, w.Post("/v1/groups/mailer/pause", `{}`))
	w.Now.Add(int64(time.Hour)) // the leases expire
	if status := <-sought; status != 409 || !w.Group().Paused {
		t.Errorf("%d, and paused: %v", status, w.Group().Paused)
	}
	if code := w.Settled(got[0], apitest.Done); code != "" {
		t.Errorf("the answer of a worker whose group was not moved: %s", code)
	}
}

func TestGroup_Permissions(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	w.AddEvents("order-1", "order-2")
	w.Want(201, w.Do("PUT", "/v1/groups/other", `{}`, apitest.IsJSON))
	token := func(rights string) string {
		t.Helper()
		var made struct{ Token string }
		a := w.Want(201, w.Post("/v1/tokens", rights, w.Operator()))
		if err := json.Unmarshal([]byte(a.Body), &made); err != nil {
			t.Fatal(err)
		}
		return "Authorization: Bearer " + made.Token
	}
	narrow, answers, reads := token(`{"name":"narrow","work":["mailer"]}`), token(`{"name":"answers","work":["mailer"],"append":["mail-*"]}`), token(`{"name":"reads","read":["*"],"append":["*"]}`)
	if _, err := w.Store.Apply(w.Now.Load(), apitest.Command(t, event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})); err != nil {
		t.Fatal(err)
	}
	got := w.Lease(`{}`, narrow)
	settle := fmt.Sprintf(`{"group":"mailer","position":%d,"fence":%d}`, got[0].Event.Position, got[0].Fence)
	answer := func(stream string) string {
		return `{"events":[{"stream":"` + stream + `","type":"T"}],"settles":[` + settle + `]}`
	}
	for _, test := range []struct {
		who, method, path, body string
		status                  int
	}{
		{narrow, "GET", "/v1/groups/mailer", "", 200},
		{narrow, "GET", "/v1/groups/mailer/parked", "", 200},
		{narrow, "POST", "/v1/groups/other/lease", `{}`, 403},
		{narrow, "GET", "/v1/groups/other", "", 403},
		{narrow, "GET", "/v1/groups", "", 403},
		{narrow, "GET", fmt.Sprintf("/v1/events/%d", got[0].Event.Position), "", 403},
		{narrow, "POST", "/v1/append", answer("mail-1"), 403},
		{answers, "POST", "/v1/append", answer("order-1"), 403},
		{reads, "POST", "/v1/append", answer("mail-1"), 403},
		{reads, "POST", "/v1/groups/mailer/lease", `{}`, 403},
		{reads, "GET", "/v1/groups/mailer", "", 200},
		{reads, "GET", "/v1/groups", "", 200},
		{answers, "POST", "/v1/append", answer("mail-1"), 201},
		{narrow, "POST", "/v1/groups/mailer/settle", `{"results":[` + strings.Replace(settle, `"group":"mailer"`, `"result":"done"`, 1) + `]}`, 200},
		{narrow, "PUT", "/v1/groups/mailer", `{}`, 403},
		{narrow, "DELETE", "/v1/groups/mailer", "", 403},
		{narrow, "POST", "/v1/groups/mailer/pause", `{}`, 403},
		{narrow, "POST", "/v1/groups/mailer/seek", `{"position":0}`, 403},
		{narrow, "POST", "/v1/groups/mailer/parked/drop", `{}`, 403},
		{narrow, "POST", "/v1/cluster/resume", `{}`, 403},
	} {
		if a := w.Do(test.method, test.path, test.body, apitest.IsJSON, test.who); a.Status != test.status {
			t.Errorf("%s %s %s: %d, want %d: %s", test.method, test.path, test.body, a.Status, test.status, a.Body)
		}
	}
}

// A permission that is limited to one event type also applies to appends that acknowledge a delivery, and to scheduled appends.
func TestGroup_TypePermissions(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	w.AddEvents("order-1")
	made := w.Want(201, w.Post("/v1/tokens", `{"name":"typed","work":["mailer"],"append":["mail-*:MailSent"]}`, w.Operator()))
	var token struct{ Token string }
	if err := json.Unmarshal([]byte(made.Body), &token); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Store.Apply(w.Now.Load(), apitest.Command(t, event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})); err != nil {
		t.Fatal(err)
	}
	typed := "Authorization: Bearer " + token.Token
	d := w.Lease(`{}`, typed)[0]
	settles := fmt.Sprintf(`"settles":[{"group":"mailer","position":%d,"fence":%d}]`, d.Event.Position, d.Fence)
	for _, test := range []struct {
		more, typ string
		status    int
	}{
		{settles, "PaymentReceived", 403}, {settles, "MailSent", 201},
		{`"in":"1h"`, "PaymentReceived", 403}, {`"in":"1h"`, "MailSent", 202},
	} {
		if a := w.Post("/v1/append", `{"events":[{"stream":"mail-1","type":"`+test.typ+`"}],`+test.more+`}`, typed); a.Status != test.status {
			t.Errorf("%s with %s: %d %s", test.typ, test.more, a.Status, a.Body)
		}
	}
}

// The oldest unacknowledged event is found among any number of others, so that a deleted group can be recreated at that position.
func TestGroup_OldestUnacknowledgedEvent(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	first := w.AddEvents("order-z")
	w.Settled(w.Lease(`{}`)[0], `"result":"retry","in":"16h"`)
	for range dispatch.MaxCounted + 2 {
		w.AddEvents("order-a")
	}
	last := w.AddEvents("order-b")
	for w.Group().Cursor < last {
		w.Lease(`{"max":2}`)
	}
	if g := w.Group(); g.First != first || g.Waiting != dispatch.MaxCounted {
		t.Errorf("the first one is at %d: %+v", first, g)
	}
}

// The next URL keeps the first page's parameters, so local reads can page without a leader.
func TestGroups_NextPage(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	w.Want(201, w.Do("PUT", "/v1/groups/other", `{}`, apitest.IsJSON))
	w.Store.Set(func() { w.Store.Indexed = cluster.ErrNoLeader })
	first := w.Want(200, w.Get("/v1/groups?consistency=local&limit=1"))
	var page api.Groups
	if err := json.Unmarshal([]byte(first.Body), &page); err != nil || len(page.Groups) != 1 || page.Next == "" {
		t.Fatalf("%s, %v", first.Body, err)
	}
	if next := w.Want(200, w.Get(page.Next)); !strings.Contains(next.Body, `"other"`) {
		t.Errorf("%s: %s", page.Next, next.Body)
	}
}
