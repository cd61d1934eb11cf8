package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/httpapi/memserver"
)

// sums is a projection that adds up the field n of each stream's events.
const sums = `{"init":{"n":0},"when":{"*":"{'n': state.n + event.data.n}"}}`

// define defines projection p, waits until it is live, and returns its generation.
func define(t *testing.T, c *client.Client, definition string) uint64 {
	t.Helper()
	d, err := c.DefineProjection(clienttest.Context(t), "p", []byte(definition))
	if err == nil {
		err = c.WaitLive(clienttest.Context(t), "p", d.Generation, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return d.Generation
}

// addNumbers appends events to a stream, which sums adds up.
func addNumbers(f *memserver.Server, stream string, data ...string) {
	for _, d := range data {
		f.Add(event.Event{Stream: stream, Type: "T", Data: []byte(d)})
	}
}

func TestProjection_Define(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		f.Paused.Store(true)
		c := newLinkedClient(t, nil, f.ServeHTTP)
		for _, want := range []client.Defined{{Generation: 2, State: client.StateBuilding, Changed: true}, {Generation: 2, State: client.StateBuilding}} {
			if got, err := c.DefineProjection(clienttest.Context(t), "p", []byte(sums)); err != nil || got != want {
				t.Errorf("got %+v, %v", got, err)
			}
		}
		if p, err := c.Projection(clienttest.Context(t), "p"); err != nil || !strings.Contains(string(p.Definition), "state.n + event.data.n") {
			t.Errorf("got %+v, %v", p, err)
		}
		_, err := c.DefineProjection(clienttest.Context(t), "p", []byte(`{"when":{"T":"event.data +\n sum("}}`))
		p, _ := err.(*client.Problem)
		if !client.IsBadDefinition(err) || p.Path != "when.T" || p.Line != 2 || p.Column == 0 || p.Message == "" {
			t.Errorf("got %+v", err)
		}
		if err := c.DeleteProjection(clienttest.Context(t), "p"); err != nil {
			t.Error(err)
		}
		if err := c.DeleteProjection(clienttest.Context(t), "p"); !client.IsNotFound(err) {
			t.Errorf("got %v", err)
		}
	})
}

// Defining a projection is idempotent, so the client retries without a response. If none ever arrives, it reports an unknown outcome.
func TestProjection_DefineBroken(t *testing.T) {
	f := newNode(t)
	tries := 0
	f.Replace("PUT /v1/projections/p", func(w http.ResponseWriter, r *http.Request) {
		answer := ask(f, r)
		if tries++; tries < 3 {
			clienttest.Abort()
		}
		send(w, answer)
	})
	if got, err := newClient(t, nil, f.URL).DefineProjection(clienttest.Context(t), "p", []byte(sums)); err != nil || got.Generation != 2 || tries != 3 {
		t.Errorf("got %+v, %v after %d tries", got, err, tries)
	}
	c := newClient(t, func(cfg *client.Config) { cfg.RetryFor = 10 * time.Millisecond }, clienttest.Serve(t, func(http.ResponseWriter, *http.Request) { clienttest.Abort() }))
	if _, err := c.DefineProjection(clienttest.Context(t), "p", []byte(`{}`)); err == nil || !strings.Contains(err.Error(), "not known") {
		t.Errorf("got %v", err)
	}
}

func TestProjection_Status(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		addNumbers(f, "a", `{"n":1}`, `{}`)
		c := newLinkedClient(t, nil, f.ServeHTTP)
		const definition = `{"init":{"n":0},"when":{"*":"{'n': state.n + event.data.n, 'b': true && true}"}}`
		generation := define(t, c, definition)
		f.Paused.Store(true)
		next, err := c.DefineProjection(clienttest.Context(t), "p", []byte(sums))
		if err != nil {
			t.Fatal(err)
		}
		p, err := c.Projection(clienttest.Context(t), "p")
		if err != nil || p.Generation != generation || p.Since != generation+1 || p.Progress != 1 || p.Rows.Failed != 1 || !strings.HasPrefix(p.Failures[0].Reason, "when.*") ||
			!strings.Contains(string(p.Definition), "true && true") || p.Next.Generation != next.Generation || p.Next.State != client.StateBuilding || p.Next.Next != nil {
			t.Errorf("got %+v, %v", p, err)
		}
		if list, err := c.Projections(clienttest.Context(t)); err != nil || len(list) != 1 || list[0].Next.Generation != next.Generation {
			t.Errorf("got %+v, %v", list, err)
		}
		if _, err := c.Projection(clienttest.Context(t), "none"); !client.IsNotFound(err) {
			t.Errorf("got %v", err)
		}
	})
}

// WaitLive waits for the new build (generation) of a projection, whether or not an older build is serving reads.
func TestProjection_WaitLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, beside := range []bool{true, false} {
			f := memserver.Open(t, nil)
			c := newLinkedClient(t, nil, f.ServeHTTP)
			if beside {
				define(t, c, `{"when":{"*":"{}"}}`)
			}
			f.Paused.Store(true)
			d, err := c.DefineProjection(clienttest.Context(t), "p", []byte(sums))
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(clienttest.Context(t))
			if err := c.WaitLive(ctx, "p", d.Generation, func(*client.Projection) { cancel() }); err == nil || !strings.Contains(err.Error(), `"p" is built to `) {
				t.Errorf("got %v", err)
			}
			var seen []string
			err = c.WaitLive(clienttest.Context(t), "p", d.Generation, func(p *client.Projection) {
				if p.Generation != d.Generation {
					t.Errorf("it waits for generation %d, not %d", p.Generation, d.Generation)
				}
				if seen = append(seen, p.State); len(seen) == 2 {
					f.Paused.Store(false)
				}
			})
			if err != nil || !slices.Equal(slices.Compact(seen), []string{client.StateBuilding, client.StateLive}) {
				t.Errorf("got %v, %v", seen, err)
			}
			want := fmt.Sprintf(`projection "p" has a new definition: its generation is %d now, not 1`, d.Generation)
			if err := c.WaitLive(clienttest.Context(t), "p", 1, nil); err == nil || err.Error() != want {
				t.Errorf("got %v", err)
			}
		}
	})
}

func TestRow(t *testing.T) {
	f := newNode(t)
	addNumbers(f, "a/b", `{"n":1}`, `{"n":2}`, `{}`)
	c := newClient(t, nil, f.URL)
	generation := define(t, c, sums)
	before := len(f.Requests(""))
	first, sum := client.Row{State: []byte(`{"n":1}`), Events: 1, Position: 2}, client.Row{State: []byte(`{"n":3}`), Events: 2, Position: 3}
	third := f.All()[2].Time
	for _, tt := range []struct {
		o      client.StateOptions
		want   client.Row
		failed uint64
	}{
		{client.StateOptions{}, sum, 4}, {client.StateOptions{AtVersion: 1}, first, 0}, {client.StateOptions{AtPosition: 3, Local: true}, sum, 0},
		{client.StateOptions{AtTime: time.Unix(0, third), MinPosition: 4}, sum, 0},
	} {
		row, err := c.Row(clienttest.Context(t), "p", "a/b", tt.o)
		if err != nil || row.Key != "a/b" || string(row.State) != string(tt.want.State) || row.Events != tt.want.Events || row.Position != tt.want.Position ||
			(row.Failed != nil) != (tt.failed != 0) || row.Failed != nil && (row.Failed.Position != tt.failed || row.Failed.Reason == "") ||
			!row.Final || row.AsOf < row.Position || row.Generation != generation {
			t.Errorf("%+v: got %+v, %v", tt.o, row, err)
		}
	}
	s, err := c.StreamState(clienttest.Context(t), "a/b", client.StateOptions{AtVersion: 2})
	if err != nil || s.Stream != "a/b" || string(s.State) != `{"n":2}` || s.Version != 2 || s.Events != 2 || s.Position != 3 || s.Replayed != 2 || !s.Final || s.AsOf < 3 {
		t.Errorf("got %+v, %v", s, err)
	}
	const row = "GET /v1/projections/p/rows/a%2Fb?"
	want := []string{
		row + "timeout=48s", row + "at_version=1&timeout=48s", row + "at_position=3&consistency=local&timeout=48s",
		row + "at_time=2026-01-02T03%3A04%3A03.000000000Z&min_position=4&timeout=48s",
		"GET /v1/streams/a%2Fb/state?at_version=2&timeout=48s",
	}
	if got := f.Requests("")[before:]; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// All pages are read as of the position of the first one.
func TestRows(t *testing.T) {
	f := fill(t, 1200)
	c := newClient(t, nil, f.URL)
	generation := define(t, c, sums)
	asOf := f.Add(event.Event{Stream: "a", Type: "T", Data: []byte(`{"n":1}`)})
	for _, limit := range []int{0, 1, 700, 5000} {
		n := 0
		for row, err := range c.Rows(clienttest.Context(t), "p", client.RowsOptions{After: "b", Limit: limit}) {
			if n++; err != nil || row.Key != fmt.Sprintf("s-%05d", n) || row.AsOf != asOf || row.Generation != generation {
				t.Fatalf("got %+v, %v", row, err)
			}
		}
		if want := min(uint64(limit-1), 1199) + 1; uint64(n) != want {
			t.Errorf("limit %d: got %d rows, want %d", limit, n, want)
		}
	}
	before := len(f.Requests(""))
	for _, o := range []client.StateOptions{{}, {AtPosition: 1150}, {AtTime: time.Unix(0, f.All()[1149].Time)}} {
		for _, err := range c.Rows(clienttest.Context(t), "p", client.RowsOptions{Prefix: "s", After: "s-00600", StateOptions: o}) {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	const rows, end = "GET /v1/projections/p/rows?after=", "limit=500&prefix=s&timeout=48s"
	const atTime = "at_time=2026-01-02T03%3A23%3A10.000000000Z&"
	want := []string{
		rows + "s-00600&" + end, rows + fmt.Sprintf("s-01100&at_position=%d%%40%s&", asOf, memserver.LogID) + end,
		rows + "s-00600&at_position=1150&" + end, rows + "s-01100&at_position=1150%40" + memserver.LogID + "&" + end,
		rows + "s-00600&" + atTime + end, rows + "s-01100&at_position=1150%40" + memserver.LogID + "&" + end, // later pages use a position, because the time may be in the future
	}
	if got := f.Requests("")[before:]; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	for _, err := range c.Rows(clienttest.Context(t), "none", client.RowsOptions{}) {
		if !client.IsNotFound(err) {
			t.Errorf("got %v", err)
		}
	}
}

// A misspelled field in a filter is reported, instead of looking like an empty result.
func TestRows_FailedCondition(t *testing.T) {
	f := fill(t, 1200)
	c := newClient(t, nil, f.URL)
	define(t, c, sums)
	var failed client.FailedRows
	for row, err := range c.Rows(clienttest.Context(t), "p", client.RowsOptions{Where: "key != 's-00001' && state.misspelled > 1", Failed: &failed}) {
		t.Errorf("got %+v, %v", row, err)
	}
	if failed.Rows != 1199 || failed.Key != "s-00002" || !strings.Contains(failed.Reason, "misspelled") {
		t.Errorf("failed: %+v", failed)
	}
}

func TestRows_Index(t *testing.T) {
	f, ctx := newNode(t), clienttest.Context(t)
	for n := range 600 {
		addNumbers(f, fmt.Sprint("s-", n), fmt.Sprintf(`{"n":%d}`, n))
	}
	c := newClient(t, nil, f.URL)
	define(t, c, `{"indexes":{"n":["n"]}}`)
	o := client.RowsOptions{
		Index: "n", Range: map[string]client.Range{"n": {GT: 0}}, Descending: true, Limit: 2,
		Where: "key != params.key", Params: map[string]string{"key": "s-599"},
	}
	page, err := c.RowsPage(ctx, "p", o)
	if err != nil || len(page.Rows) != 2 || page.Rows[0].Key != "s-598" {
		t.Fatalf("got %+v, %v", page, err)
	}
	o.After, o.Limit = page.Next, 0
	want := 596
	for row, err := range c.Rows(ctx, "p", o) {
		if err != nil || row.Key != fmt.Sprint("s-", want) {
			t.Fatalf("got %+v, %v; want row %d", row, err, want)
		}
		if want--; want == 500 { // the iteration must continue after the projection is rebuilt
			define(t, c, `{"indexes":{"m":["m"],"n":["n"]}}`)
		}
	}
	if want != 0 {
		t.Errorf("the iteration ended before row %d", want)
	}
	o = client.RowsOptions{Index: "n", Match: map[string]any{"n": nil}}
	if page, err := c.RowsPage(ctx, "p", o); err != nil || len(page.Rows) != 0 {
		t.Errorf("nil in Match: got %d rows, %v", len(page.Rows), err)
	}
	o.Match = map[string]any{"n": map[string]any{}}
	if _, err := c.RowsPage(ctx, "p", o); err == nil || !strings.Contains(err.Error(), "use range") {
		t.Errorf("an object in Match: got %v", err)
	}
}

func TestRowHistory(t *testing.T) {
	f := newNode(t)
	addNumbers(f, "a/b", slices.Repeat([]string{`{"n":1}`}, 1200)...)
	c := newClient(t, nil, f.URL)
	define(t, c, sums)
	events, n := f.All(), uint64(100)
	for change, err := range c.RowHistory(clienttest.Context(t), "p", "a/b", client.HistoryOptions{After: 101, Limit: 600}) {
		if n++; err != nil || change.Position != n+1 || change.Version != n || change.Type != "T" || change.Stream != "a/b" || change.Time != events[n].Time ||
			string(change.State) != fmt.Sprintf(`{"n":%d}`, n) || string(change.Before) != fmt.Sprintf(`{"n":%d}`, n-1) {
			t.Fatalf("got %+v, %v", change, err)
		}
	}
	const history = "GET /v1/projections/p/rows/a%2Fb/history?after="
	want := []string{history + "101&limit=500&timeout=48s", history + "601%40" + memserver.LogID + "&limit=500&timeout=48s"}
	if got := f.Requests("/history"); n != 700 || !slices.Equal(got, want) {
		t.Errorf("got %d, %q", n, got)
	}
}

// Rows and RowHistory never mix pages from before and after a change of the projection's definition.
func TestRows_NewDefinition(t *testing.T) {
	f := fill(t, 600)
	addNumbers(f, "a/b", slices.Repeat([]string{`{"n":1}`}, 600)...)
	c := newClient(t, nil, f.URL)
	define(t, c, sums)
	var rows, changes error
	n := 0
	for _, rows = range c.Rows(clienttest.Context(t), "p", client.RowsOptions{}) {
		if n++; n == 1 {
			define(t, c, strings.Replace(sums, "state.n +", "state.n + 1 +", 1))
		}
	}
	n = 0
	for _, changes = range c.RowHistory(clienttest.Context(t), "p", "a/b", client.HistoryOptions{}) {
		if n++; n == 1 {
			define(t, c, sums)
		}
	}
	for _, err := range []error{rows, changes} {
		if err == nil || err.Error() != `projection "p" got a new definition while it was read; read it from the beginning` {
			t.Errorf("got %v", err)
		}
	}
}

// An erasure gives the projection a new generation with the same rules, which must not end a listing.
func TestRows_ErasureDuringListing(t *testing.T) {
	f := fill(t, 0)
	for i := range 600 {
		addNumbers(f, fmt.Sprintf("s-%03d", i), `{"n":1}`)
	}
	addNumbers(f, "long", slices.Repeat([]string{`{"n":1}`}, 600)...)
	c := newClient(t, nil, f.URL)
	ctx := clienttest.Context(t)
	generation := define(t, c, sums)
	erase := func(stream string) {
		must(c.Erase(ctx, client.ErasureRequest{Stream: stream, Reason: "test"}))
		catalog := f.Machine.Catalog()
		must(f.Apply(f.Now(), must(rows.EraseCommand(ctx, f.Machine, catalog, catalog.Newest("p"))))) // as the leader does
		f.Enforce()
		before := generation
		if generation = must(c.Projection(ctx, "p")).Generation; generation == before {
			t.Fatalf("the generation is still %d", generation)
		}
	}

	listed, changes := 0, 0
	for row, err := range c.Rows(ctx, "p", client.RowsOptions{Prefix: "s-"}) {
		if err != nil || row.Key == "s-599" {
			t.Fatalf("after %d rows: got %+v, %v", listed, row, err)
		}
		if listed++; listed == 1 {
			erase("s-599")
		}
	}
	for _, err := range c.RowHistory(ctx, "p", "long", client.HistoryOptions{}) {
		if err != nil {
			t.Fatalf("after %d changes: %v", changes, err)
		}
		if changes++; changes == 1 {
			erase("s-598")
		}
	}
	if listed != 599 || changes != 600 {
		t.Errorf("got %d rows and %d changes, want 599 and 600", listed, changes)
	}

	must(c.RegisterSchema(ctx, "T", 1, []byte(`{"schema":{}}`)))
	f.Enforce()
	const doubles = `{"schema":{},"upcast":"{'n': data.n * 2}","examples":[{"old":{"n":1},"new":{"n":2}}]}`
	var last error
	listed = 0
	for _, last = range c.Rows(ctx, "p", client.RowsOptions{}) {
		if listed++; listed == 1 {
			must(c.RegisterSchema(ctx, "T", 2, []byte(doubles)))
			f.Enforce()
		}
	}
	if last == nil {
		t.Error("the listing mixed pages from before and after an upcast")
	}
}

// The client does not retry a read of a projection that is still being built, although it retries while there is no leader.
func TestRow_Building(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		f.Paused.Store(true)
		c := newLinkedClient(t, nil, f.ServeHTTP)
		if _, err := c.DefineProjection(clienttest.Context(t), "p", []byte(sums)); err != nil {
			t.Fatal(err)
		}
		_, err := c.Row(clienttest.Context(t), "p", "k", client.StateOptions{})
		p, _ := err.(*client.Problem)
		if tries := len(f.Requests("/rows/k")); !client.IsBuilding(err) || p.Progress != 1 || tries != 1 {
			t.Errorf("got %v after %d tries", err, tries)
		}
	})
}

// If a projection's invariant (guard) rejects an append, nothing was written. The exception is an earlier attempt with an unknown
// outcome, which the guard may still accept.
func TestAppend_Guarded(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	define(t, c, strings.Replace(sums, `{"init"`, `{"guards":{"Withdrawn":[{"rule":"state.n >= 5","message":"insufficient funds"}]},"init"`, 1))
	at := f.Add(event.Event{Stream: "account-42", Type: "T", Data: []byte(`{"n":1}`)})
	events := []event.Event{{Type: "T", Data: []byte(`{"n":1}`)}, {Type: "Withdrawn", Data: []byte(`{"n":-5}`)}}
	_, err := c.Append(clienttest.Context(t), "account-42", events)
	p, _ := err.(*client.Problem)
	if !client.IsGuardFailed(err) || !client.IsConflict(err) || client.IsUnknown(err) || p.Projection != "p" || p.Event != 1 || p.Key != "account-42" ||
		p.Guard != "state.n >= 5" || p.Message != "insufficient funds" || p.StatePosition != at {
		t.Errorf("got %+v", err)
	}
	tries := 0
	f.Replace("POST /v1/streams/{stream}/events", func(w http.ResponseWriter, r *http.Request) {
		if tries++; tries == 1 {
			clienttest.Abort()
		}
		f.API.ServeHTTP(w, r)
	})
	_, err = c.Append(clienttest.Context(t), "account-42", events)
	if !client.IsUnknown(err) || client.IsGuardFailed(err) || client.IsConflict(err) {
		t.Errorf("got %v", err)
	}
}
