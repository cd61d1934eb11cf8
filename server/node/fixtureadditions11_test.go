package node_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/api"
	"cairn/client/process"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// This file has the formats and rules of cluster version 11 that fixture 22 lacks. Each xInFixture function stores some of them,
// and wantVersion11 checks that a node has understood them.

// fixtureAPI sends requests to the node of a fixture.
type fixtureAPI struct {
	t *testing.T
	n *node.Node
}

// send returns the response to a request. key is its idempotency key, or "" for none.
func (f fixtureAPI) send(method, path, body, key string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(f.t.Context(), method, "http://localhost"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	w := httptest.NewRecorder()
	f.n.Parts().Server.ServeHTTP(w, r)
	return w
}

// do sends a request that must succeed, and waits until any definitions that it has changed are active.
func (f fixtureAPI) do(method, path, body string) {
	f.t.Helper()
	if status := nodetest.Ask(f.t, f.n, method, path, body, nil); status >= 300 {
		f.t.Fatalf("%s %s %s: got status %d, want success", method, path, body, status)
	}
	eventually.True(f.t, "the definitions to be active", func() bool { return f.n.Machine().Catalog().Complete() })
}

// wantAppend sends an append, and checks the status and a part of the response.
func (f fixtureAPI) wantAppend(body, key string, status int, text string) {
	f.t.Helper()
	got := f.send("POST", "/v1/append", body, key)
	if got.Code != status || !strings.Contains(got.Body.String(), text) {
		f.t.Errorf("append %s: got %d %s, want %d with %q", body, got.Code, got.Body, status, text)
	}
}

func (f fixtureAPI) timer(id string) (timer api.Timer) {
	f.t.Helper()
	if status := nodetest.Ask(f.t, f.n, "GET", "/v1/timers/"+id, "", &timer); status != http.StatusOK {
		f.t.Fatalf("timer %s: got status %d, want 200", id, status)
	}
	return timer
}

func (f fixtureAPI) propose(c event.Command, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
	if o, err := f.n.Cluster().ProposeSystem(f.t.Context(), c); err != nil || o.Code != event.Accepted {
		f.t.Fatalf("%s: got %+v, %v, want it accepted", c.Append.Events[0].Type, o, err)
	}
}

func (f fixtureAPI) awaitWipe() {
	f.t.Helper()
	eventually.True(f.t, "the deleted payloads to be wiped", func() bool {
		deletions := f.n.Machine().Deletions()
		return deletions.IsPermitted(deletions.NewestPosition()) && f.n.Machine().Storage().WipedPosition() >= deletions.LastPermitPosition()
	})
}

func (f fixtureAPI) client() *client.Client {
	f.t.Helper()
	c, err := client.New(client.Config{Nodes: []string{"http://" + f.n.Listener().Addr().String()}})
	if err != nil {
		f.t.Fatal(err)
	}
	return c
}

const (
	seatsDefinition = `{"match":{"category":"hall"},"init":{"taken":0},"when":{"seated":"{'taken': state.taken + event.data.seats}"},
		"guards":{"seated":[{"rule":"state.taken + event.data.seats <= %d","message":"full"},{"rule":"!('closed:yes' in event.tags)","message":"closed"}]}}`
	finesDefinition = `{"match":{"category":"fine"},"schemas":{"fined":2},"readers":{"fined":[1]},"key":"'all'","init":{"sum":0},
		"when":{"fined":"{'sum': state.sum + event.data.amount%s}"}}`

	fineInCents    = `{"events":[{"stream":"fine-2","type":"fined","id":"fine","schema":2,"data":{"amount":300}}]}`
	fineInEuros    = `{"events":[{"stream":"fine-2","type":"fined","id":"fine","schema":1,"data":{"amount":3}}]}`
	cancelledTimer = `{"at":"2090-01-01T00:00:00Z","events":[{"stream":"hall-2","type":"dusted","data":{"by":"ann"}}]}`
)

// keepRowsInFixture makes two changes after which a projection keeps its rows: new guards, and an upcast that its rules skip.
func keepRowsInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	f := fixtureAPI{t, n}
	f.do("PUT", "/v1/projections/seats", fmt.Sprintf(seatsDefinition, 10))
	f.do("POST", "/v1/streams/hall-1/events", `{"type":"seated","data":{"seats":3}}`)
	f.do("PUT", "/v1/projections/seats", fmt.Sprintf(seatsDefinition, 5))
	f.do("POST", "/v1/streams/hall-1/events", `{"type":"seated","data":{"seats":1}}`)

	f.do("PUT", "/v1/types/viewed/schemas/1", `{"schema":{}}`)
	f.do("PUT", "/v1/projections/views", `{"match":{"types":["viewed"]},"init":{"count":0},"when":{"viewed":"{'count': state.count + 1}"}}`)
	f.do("POST", "/v1/streams/page-1/events", `{"type":"viewed","data":{"s":2}}`)
	f.do("PUT", "/v1/types/viewed/schemas/2", `{"schema":{},"upcast":"{'ms': data.s * 1000}","examples":[{"old":{"s":1},"new":{"ms":1000}}]}`)
}

// correctInFixture corrects an upcast, and deletes an event whose extract is converted by way of that correction. It then
// redefines the projection with consent to drop that event, which is not needed.
func correctInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	f := fixtureAPI{t, n}
	f.do("PUT", "/v1/types/fined/schemas/1", `{"schema":{}}`)
	f.do("POST", "/v1/streams/fine-1/events", fmt.Sprintf(`{"type":"fined","schema":1,"data":{"amount":5,"note":"%0500d"}}`, 0))
	f.do("PUT", "/v1/types/fined/schemas/2", `{"schema":{},"upcast":"{'amount': data.amount * 10}","downcast":"{'amount': data.amount / 10}",
		"examples":[{"old":{"amount":1},"new":{"amount":10}}]}`)
	f.do("PUT", "/v1/projections/fines", fmt.Sprintf(finesDefinition, ""))
	f.do("PUT", "/v1/types/fined/schemas/3", `{"schema":{},"upcast":"data","downcast":"{'amount': data.amount / 100}","from":{"1":"{'amount': data.amount * 100}"},
		"examples":[{"old":{"amount":100},"new":{"amount":100}},{"schema":1,"old":{"amount":1},"new":{"amount":100}}]}`)
	f.wantAppend(fineInCents, "", http.StatusCreated, "")
	f.do("DELETE", "/v1/streams/fine-1", "")
	f.awaitWipe()
	f.do("PUT", "/v1/projections/fines?drop_deleted=true", fmt.Sprintf(finesDefinition, " + 1"))
}

// outlineInFixture deletes the copies in two finished timers: a cancelled one, and one whose reason for its rejection is removed
// too. It also stores a timer that another timer of its append defeats. It needs the projection of keepRowsInFixture.
func outlineInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	f := fixtureAPI{t, n}
	f.wantAppend(cancelledTimer, "cancelled", http.StatusAccepted, "")
	f.do("DELETE", "/v1/timers/cancelled/0", "")
	f.wantAppend(`{"in":"1ms","events":[{"stream":"hall-2","type":"seated","data":{"seats":99}}]}`, "guarded", http.StatusAccepted, "")

	const sibling = `{"key":%q,"in":%q,"events":[{"stream":"hold-11","type":"Expired"}],"conditions":[{"stream":"hold-11","no_later_events":true}]}`
	f.do("POST", "/v1/append", fmt.Sprintf(`{"events":[{"stream":"hold-11","type":"Held"}],"timers":[`+sibling+`,`+sibling+`]}`, "first", "1ms", "second", "2ms"))
	for _, id := range []string{"guarded/0", "second/0"} {
		eventually.True(t, "timer "+id+" to be rejected", func() bool { return f.timer(id).State == api.TimerRefused })
	}

	f.do("POST", "/v1/streams/hall-2/events", `{"type":"seated","data":{"seats":1}}`)
	f.do("DELETE", "/v1/streams/hall-2", "")
	f.awaitWipe()
}

// summarizeInFixture sets an expiry rule for all tenants, which deletes one stream while a timer blocks another. It then stores
// enough superseded erasures and expiry checkpoints for the next savepoint to include a summary.
func summarizeInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	f := fixtureAPI{t, n}
	f.do("POST", "/v1/append", `{"events":[{"stream":"initech.cart-1","type":"Filled"},{"stream":"initech.cart-2","type":"Filled"}],
		"timers":[{"at":"2090-01-01T00:00:00Z","events":[{"stream":"initech.cart-2","type":"Abandoned"}]}]}`)
	f.do("PUT", "/v1/expiry/*.cart-*", `{"after":"1s"}`)
	eventually.True(t, "the first cart to expire", func() bool {
		return nodetest.Ask(t, n, "GET", "/v1/streams/initech.cart-1", "", nil) != http.StatusOK
	})

	for _, stream := range []string{"hall-3", "hall-4"} {
		f.do("POST", "/v1/streams/"+stream+"/events", `{"type":"seated","data":{"seats":1}}`)
		eraseInFixture(t, n, stream)
	}

	// The leader would write a checkpoint only after 100,000 events.
	searches := removal.ExpirySearches{Machine: n.Machine()}
	search := searches.Current()[time.Second]
	for range 32 {
		for more := true; more; {
			step, err := search.Next(t.Context(), time.Now().Add(time.Hour).UnixNano())
			if err != nil || len(step.Free) > 0 {
				t.Fatalf("expiry search: got %+v, %v, want only the blocked stream", step, err)
			}
			more = step.More
		}
		f.propose(search.Checkpoint())
	}
}

// confineInFixture creates a token that is confined to a tenant.
func confineInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	token := event.TokenCreated{Name: "initech", Hash: bytes.Repeat([]byte("i"), 32), Rights: event.Rights{Tenants: []string{"initech."}}}
	fixtureAPI{t, n}.propose(event.SystemCommand(event.StreamAccess, event.TypeTokenCreated, token))
}

// deliver runs a strict workflow until its instance has the given outcome, and returns the steps that have run.
func (f fixtureAPI) deliver(outcome string) (steps []string) {
	f.t.Helper()
	step := func(name string) func(context.Context, *process.Step) (string, error) {
		return func(context.Context, *process.Step) (string, error) {
			steps = append(steps, name)
			return name, nil
		}
	}
	run := func(p *process.Process) error {
		if _, err := process.Do(p, "VanBooked", step("book")); err != nil {
			return err
		}
		process.OnFailure(p, "VanReleased", step("release"))
		if p.FromNowOn("insure") {
			if _, err := process.Do(p, "LoadInsured", step("insure")); err != nil {
				return err
			}
		}
		if outcome == api.ProcessFailed {
			return process.Failure("no driver")
		}
		_, err := process.Do(p, "LoadDriven", step("drive"))
		return err
	}

	c := f.client()
	defer c.Close()
	definition := deliveries
	definition.Run = run
	ctx, stop := context.WithCancel(f.t.Context())
	done := make(chan error)
	go func() { done <- definition.Work(ctx, c, client.WorkOptions{}) }()
	defer func() {
		stop()
		if err := <-done; err != nil && ctx.Err() != err {
			f.t.Errorf("the worker returned %v, want only its cancellation", err)
		}
	}()

	eventually.True(f.t, "the workflow to have "+outcome, func() bool {
		var page api.FinishedProcesses
		nodetest.Ask(f.t, f.n, "GET", "/v1/processes/deliver/finished", "", &page)
		return len(page.Finished) > 0 && page.Finished[0].Outcome == outcome
	})
	return steps
}

var deliveries = process.Definition{Name: "deliver", Key: "load", Begins: "LoadPacked", Strict: true}

// rerunInFixture lets a strict workflow with a version marker fail, and starts a rerun that no worker has continued yet.
func rerunInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	f := fixtureAPI{t, n}
	c := f.client()
	defer c.Close()
	if err := deliveries.Define(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	f.do("POST", "/v1/streams/load-1/events", `{"type":"LoadPacked","tags":["load:1"]}`)
	f.deliver(api.ProcessFailed)
	if _, err := c.RerunProcess(t.Context(), "deliver", "load:1", client.RerunOptions{Undoes: map[string][]string{"VanReleased": {"VanBooked"}}}); err != nil {
		t.Fatal(err)
	}
}

// retryInFixture sends appends that store nothing in cluster version 11, but would have another outcome in version 10. Apply must
// decide them in the same way when it replays the Raft log.
func retryInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	f := fixtureAPI{t, n}
	f.wantAppend(fineInEuros, "", http.StatusOK, `"duplicate":true`)
	f.wantAppend(`{"events":[{"stream":"hall-1","type":"seated","tags":["closed:yes"],"erased":true}]}`, "", http.StatusConflict, "closed")
}

// wantVersion11 checks what the functions of this file have stored, if the fixture has it.
func wantVersion11(t *testing.T, n *node.Node, golden []byte) {
	t.Helper()
	if !bytes.Contains(golden, []byte(event.TypeTimersOutlined)) {
		return
	}
	f := fixtureAPI{t, n}
	retryInFixture(t, n)

	if seats, _ := n.Machine().Catalog().Find("seats"); seats == nil || seats.Origin() >= seats.Defined {
		t.Errorf("projection seats = %+v, want it to have the records of its first definition", seats)
	}
	f.wantAppend(`{"events":[{"stream":"hall-1","type":"seated","data":{"seats":2}}]}`, "", http.StatusConflict, "full")
	if views, _ := n.Machine().Catalog().Find("views"); views == nil || views.ID != views.Defined {
		t.Errorf("projection views = %+v, want no rebuild after the upcast", views)
	}
	var fines struct{ State struct{ Sum int } }
	if nodetest.Ask(t, n, "GET", "/v1/projections/fines/rows/all", "", &fines); fines.State.Sum != 802 {
		t.Errorf("sum of fines = %d, want 802, which includes the corrected amount of a deleted event", fines.State.Sum)
	}

	for id, state := range map[string]string{"cancelled/0": api.TimerCancelled, "guarded/0": api.TimerRefused} {
		if timer := f.timer(id); timer.State != state || len(timer.Events) > 0 || strings.Contains(timer.Reason, "full") {
			t.Errorf("timer %s = %+v, want it %s, without its events and its guard's message", id, timer, state)
		}
	}
	f.wantAppend(cancelledTimer, "cancelled", http.StatusConflict, api.CodeAlreadySettled) // the outline shows that this is a retry
	f.wantAppend(strings.Replace(cancelledTimer, "dusted", "swept", 1), "cancelled", http.StatusConflict, api.CodeIDReused)
	if timer := f.timer("second/0"); !timer.Unexpected {
		t.Errorf("timer that its sibling has defeated = %+v, want an unexpected rejection", timer)
	}

	v := n.Machine().View(0)
	blocked, err := v.Head("initech.cart-2")
	v.Close()
	expiry := n.Machine().Expiry()
	if got := expiry.Waiting(time.Second); err != nil || !slices.Equal(got, []uint64{blocked.Last}) || expiry.PeriodPassed(time.Second) <= blocked.Last {
		t.Errorf("the expiry checkpoint passes %d and waits for %v, %v, want it to wait for %d", expiry.PeriodPassed(time.Second), got, err, blocked.Last)
	}
	if rule, _ := expiry.Governing("hooli.cart"); rule.After != time.Second {
		t.Errorf("expiry rule of another tenant's carts = %+v, want the shared one", rule)
	}
	erasures := bytes.Count(golden, []byte(`"type":"`+event.TypePayloadsErased+`"`))
	if got := len(slices.Collect(n.Machine().Erasures().PartsAfter(0))); got != erasures {
		t.Errorf("the node knows %d erasures, want %d", got, erasures)
	}

	if len(n.Machine().Ancestors()) > 0 { // a restore invalidates tokens and pauses work
		return
	}
	if c := n.Machine().Access().Find("initech"); c == nil || c.TenantOf("initech.cart-3") != "initech." {
		t.Errorf("token initech = %+v, want it confined to its tenant", c)
	}
	if got, want := f.deliver(api.ProcessCompleted), []string{"book", "drive"}; !slices.Equal(got, want) {
		t.Errorf("the rerun ran %v, want %v", got, want)
	}
}

// wantSummary checks that the state in a stopped node's directory has a summary (fsm/statesummary.go).
func wantSummary(t *testing.T, dir string) {
	t.Helper()
	if got := nodetest.StoredRows(t, dir, "cairnsum"); got != 1 {
		t.Errorf("the state has %d summaries, want 1", got)
	}
}

// TestVersion11_Restart covers this file with the current code, whereas the fixtures keep what a release has written.
func TestVersion11_Restart(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	n := startFixture(t, dir)
	for _, store := range []func(*testing.T, *node.Node){
		keepRowsInFixture, correctInFixture, outlineInFixture, summarizeInFixture, confineInFixture, rerunInFixture,
	} {
		store(t, n)
	}
	golden := readEvents(t, n)
	for _, format := range []string{event.TypeTimersOutlined, `"reason":`, `"correction":1`, `"may_drop_deleted":true`, `"waiting":`, `"tenants":`, `"rerun":`, `"strict":true`} {
		if !bytes.Contains(golden, []byte(format)) {
			t.Errorf("no event contains %s", format)
		}
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	wantSummary(t, dir)
	nodetest.WantWhole(t, dir)

	n = startFixture(t, dir)
	wantVersion11(t, n, golden)
	if err := n.Stop(); err != nil {
		t.Errorf("stop: %v", err)
	}
}
