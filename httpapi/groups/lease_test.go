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
	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/eventually"
)

// Two workers share a consumer group. Events with the same ordering key are delivered sequentially, and each result is applied
// once.
func TestGroup_Work(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	w.AddEvents("order-1", "order-2", "order-1", "invoice-1")
	if got := w.Lease(`{"worker":"late","max":5}`); len(got) != 2 || got[0].Key != "order-1" || got[1].Event.Stream != "order-2" || got[0].Attempt != 1 || got[0].ExpiresIn != "30s" || got[0].Fence <= got[1].Event.Position {
		t.Fatalf("%+v", got)
	} else {
		if g := w.Group(); g.UnderWay != 2 || g.Waiting != 1 || g.Parked != 0 || g.Oldest.UnixNano() != w.Now.Load() {
			t.Errorf("state while two are under way: %+v", g)
		}
		if more := w.Lease(`{"max":5}`); len(more) != 0 {
			t.Errorf("a key that a worker has was handed out: %+v", more)
		}
		if code := w.Settled(got[1], apitest.Done); code != "" {
			t.Errorf("done: %s", code)
		}
		if code := w.Settled(got[1], apitest.Done); code != api.CodeAlreadySettled {
			t.Errorf("done again: %q", code)
		}
		w.Now.Add(int64(31 * time.Second))
		again := w.Lease(`{"worker":"next","max":5}`)
		if len(again) != 1 || again[0].Event.Position != got[0].Event.Position || again[0].Attempt != 2 || again[0].Fence <= got[0].Fence {
			t.Fatalf("after the lease: %+v", again)
		}
		if code := w.Settled(got[0], apitest.Done); code != api.CodeLeaseLost {
			t.Errorf("a worker that is late: %q", code)
		}
		if code := w.Settled(again[0], `"result":"extend"`) + w.Settled(again[0], apitest.Done); code != "" {
			t.Errorf("the worker that has it: %q", code)
		}
	}
	got := w.Lease(`{}`)
	if len(got) != 1 || got[0].Key != "order-1" {
		t.Fatalf("the next one of the key: %+v", got)
	}
	if code := w.Settled(got[0], `"result":"retry","in":"10s","reason":"the mail server is away"`); code != "" {
		t.Errorf("retry: %s", code)
	}
	if g := w.Group(); g.UnderWay != 0 || g.Waiting != 1 {
		t.Errorf("state while one waits: %+v", g)
	}
	w.Now.Add(int64(9 * time.Second))
	if early := w.Lease(`{}`); len(early) != 0 {
		t.Errorf("before its time: %+v", early)
	}
	w.Now.Add(int64(time.Second))
	if got = w.Lease(`{}`); len(got) != 1 || got[0].Attempt != 1 {
		t.Fatalf("a pause that the worker named counts no attempt: %+v", got)
	}
	w.Settled(got[0], apitest.Done)
	if g := w.Group(); g.UnderWay+g.Waiting+g.Parked != 0 || !g.Oldest.IsZero() || g.Cursor == 0 {
		t.Errorf("state when all is settled: %+v", g)
	}
}

// A lease request that is retried with the same idempotency key returns the same events, until another worker leases them.
func TestGroup_IdempotencyKey(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	w.AddEvents("a", "b", "c")
	first := w.Lease(`{"max":2}`, "Idempotency-Key: k")
	again := w.Lease(`{"max":2}`, `Idempotency-Key: "k"`)
	for i := range again {
		again[i].Redelivered = false // ignored here; TestGroup_Redelivered covers it
	}
	if len(first) != 2 || fmt.Sprint(first) != fmt.Sprint(again) {
		t.Fatalf("%+v, then %+v", first, again)
	}
	if other := w.Lease(`{"max":2}`, "Idempotency-Key: l"); len(other) != 1 || other[0].Event.Stream != "c" {
		t.Errorf("another key: %+v", other)
	}
	w.Settled(first[0], apitest.Done)
	if left := w.Lease(`{"max":2}`, "Idempotency-Key: k"); len(left) != 1 || left[0].Event.Stream != "b" {
		t.Errorf("after one was settled: %+v", left)
	}
	w.Now.Add(int64(time.Minute))
	if taken := w.Lease(`{"max":5}`); len(taken) != 2 {
		t.Errorf("after the lease: %+v", taken)
	}
	if late := w.Lease(`{"max":2}`, "Idempotency-Key: k"); len(late) != 0 {
		t.Errorf("somebody else has it: %+v", late)
	}
}

// A worker can append events and acknowledge a delivery atomically.
func TestAppend_Settles(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	w.AddEvents("order-1", "order-2")
	got := w.Lease(`{"max":2}`)
	answer := func(d apitest.Delivered, id string) string {
		return fmt.Sprintf(`{"events":[{"stream":"mail-%s","type":"MailSent","id":%q}],"settles":[{"group":"mailer","position":%d,"fence":%d}]}`, id, id, d.Event.Position, d.Fence)
	}
	a := w.Want(201, w.Post("/v1/append", answer(got[0], "1")))
	if e := w.Get(a.Header.Get("Location")); !strings.Contains(e.Body, fmt.Sprintf(`"settles":[{"group":"mailer","position":%d,"fence":%d}]`, got[0].Event.Position, got[0].Fence)) {
		t.Errorf("the event: %s", e.Body)
	}
	w.Want(200, w.Post("/v1/append", answer(got[0], "1")))
	if a := w.Want(400, w.Post("/v1/groups/mailer/settle", `{"results":[{"position":3,"fence":4,"result":"done"},{"position":3,"fence":4,"result":"ok"}]}`)); !strings.Contains(a.Body, `"results[1].result: must be done`) {
		t.Errorf("a result with a fault: %s", a.Body)
	}
	if a := w.Want(409, w.Post("/v1/append", answer(got[0], "2"))); !strings.Contains(a.Body, api.CodeAlreadySettled) || !strings.Contains(a.Body, `"group":"mailer","position":`+fmt.Sprint(got[0].Event.Position)) {
		t.Errorf("another answer: %s", a.Body)
	}
	line := `{"request":1,` + strings.ReplaceAll(answer(got[0], "2")[1:], "\n", "") + "\n"
	if a := w.Do("POST", "/v1/append", line, apitest.IsLines); !strings.Contains(a.Body, api.CodeAlreadySettled) || strings.Count(a.Body, `"position":`) != 1 {
		t.Errorf("got %s, want already-settled with one position", a.Body)
	}
	w.Now.Add(int64(time.Minute))
	next := w.Lease(`{}`)
	lines := answer(got[1], "3") + "\n" + answer(next[0], "4") + "\n" + answer(next[0], "4")
	a = w.Want(200, w.Do("POST", "/v1/append?on_error=continue&ordered=true", lines, "Content-Type: application/x-ndjson"))
	if l := strings.Split(a.Body, "\n"); !strings.Contains(l[0], api.CodeLeaseLost) || !strings.Contains(l[1], `"status":201`) || !strings.Contains(l[2], `"status":200`) {
		t.Errorf("lines: %s", a.Body)
	}
	if g := w.Group(); g.UnderWay+g.Waiting != 0 {
		t.Errorf("%+v", g)
	}
	for _, test := range []struct {
		settles string
		status  int
		want    string
	}{
		{`{"group":"nobody","position":1,"fence":2}`, 404, `there is no group \"nobody\"`},
		{`{"group":"mailer","position":1,"fence":9999}`, 409, "beyond-end"},
		{`{"group":"mailer","position":3,"fence":3}`, 400, "settles[0].fence"},
		{`{"group":"mailer","position":3}`, 400, "settles[0].fence"},
		{`{"groups":"mailer"}`, 400, "settles"},
	} {
		a := w.Post("/v1/append", `{"events":[{"stream":"x","type":"T"}],"settles":[`+test.settles+`]}`)
		if a.Status != test.status || !strings.Contains(a.Body, test.want) {
			t.Errorf("%s: %d %s", test.settles, a.Status, a.Body)
		}
	}
	if v := w.Get("/v1/streams/x/events"); v.Status != 404 {
		t.Errorf("a refused append left something: %s", v.Body)
	}
}

// An erased event is delivered with its erased flag.
func TestGroup_ErasedEvent(t *testing.T) {
	w := apitest.ServeWork(t, `{"key":"tag:customer"}`)
	at := w.Store.AddEvents(event.Event{Stream: "a", Type: "T", Tags: []string{"customer:7"}, Data: []byte(`{"name":"A"}`)})
	w.Want(202, w.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"asked for"}`, at)))
	got := w.Lease(`{}`)
	if len(got) != 1 || !got[0].Event.Erased || string(got[0].Event.Data) != "null" || got[0].Key != "customer:7" {
		t.Fatalf("%+v", got)
	}
	if code := w.Settled(got[0], apitest.Done); code != "" {
		t.Errorf("done: %s", code)
	}
}

// Each worker receives events in its own schema version. Events that it cannot read go to other workers.
func TestGroup_Schemas(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"types":["OrderPlaced"]}}`)
	schema := func(number int, body string) {
		t.Helper()
		if a := w.Do("PUT", fmt.Sprintf("/v1/types/OrderPlaced/schemas/%d", number), body, apitest.IsJSON); a.Status != 201 {
			t.Fatalf("%d %s", a.Status, a.Body)
		}
	}
	schema(1, `{"schema":{"type":"object","required":["sum"]}}`)
	w.Want(201, w.Post("/v1/streams/order-1/events", `{"type":"OrderPlaced","data":{"sum":1}}`))
	schema(2, `{"schema":{"type":"object","required":["total"]},"upcast":"{'total': data.sum}","examples":[{"old":{"sum":1},"new":{"total":1}}]}`)
	w.Want(201, w.Post("/v1/streams/order-2/events", `{"type":"OrderPlaced","schema":2,"data":{"total":2}}`))
	old := w.Post("/v1/groups/mailer/lease?schema=OrderPlaced:1", `{"max":5}`)
	got := w.Deliveries(w.Want(200, old))
	if len(got) != 1 || string(got[0].Event.Data) != `{"sum":1}` {
		t.Fatalf("a program that knows schema 1: %s", old.Body)
	}
	w.Now.Add(int64(5 * time.Second))
	if a := w.Want(409, w.Post("/v1/groups/mailer/lease?schema=OrderPlaced:1", `{"max":5}`)); !strings.Contains(a.Body, api.CodeSchemaUnknown) {
		t.Errorf("nothing but an event that it can't read: %s", a.Body)
	}
	w.Want(201, w.Post("/v1/streams/order-3/events", `{"type":"OrderPlaced","schema":1,"data":{"sum":3}}`))
	next := w.Deliveries(w.Want(200, w.Post("/v1/groups/mailer/lease?schema=OrderPlaced:1", `{}`)))
	if len(next) != 1 || w.Settled(next[0], apitest.Done) != "" {
		t.Errorf("the next event that it can read: %+v", next)
	}
	w.Now.Add(int64(5 * time.Second))
	if got := w.Lease(`{"max":5}`); len(got) != 1 || string(got[0].Event.Data) != `{"total":2}` || got[0].Attempt != 1 {
		t.Errorf("a newer program: %+v", got)
	}
	w.Now.Add(int64(time.Minute))
	if got := w.Lease(`{"max":5}`); len(got) != 2 || string(got[0].Event.Data) != `{"total":1}` {
		t.Errorf("after the leases: %+v", got)
	}
	w.Want(409, w.Post("/v1/groups/mailer/lease?schema=OrderPlaced:7", `{}`))
}

// lateLeases leases events only after the worker has disconnected.
type lateLeases struct {
	*apitest.Node
	left chan struct{}
}

func (d lateLeases) Lease(ctx context.Context, name string, want dispatch.Request, wait time.Duration) (*dispatch.Lease, error) {
	l, err := d.Node.Lease(context.WithoutCancel(ctx), name, want, 0)
	if wait > 0 {
		<-ctx.Done()
		close(d.left)
	}
	return l, err
}

// Events leased to a disconnected worker are released, unless it can retry with an idempotency key.
func TestGroup_WorkerDisconnects(t *testing.T) {
	for _, key := range []string{"", "k"} {
		n := apitest.NewNode()
		queue := lateLeases{n, make(chan struct{})}
		ts := apitest.Serve(t, n, func(o *httpapi.Options) { o.LeaseQueue = queue })
		ts.Do("PUT", "/v1/groups/mailer", `{}`, apitest.IsJSON).Check(t, 201)
		n.AddEvents(event.Event{Stream: "a", Type: "T"})
		ctx, cancel := context.WithCancel(t.Context())
		req, err := http.NewRequestWithContext(ctx, "POST", ts.URL+"/v1/groups/mailer/lease", strings.NewReader(`{"wait":"1m"}`))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		if key != "" {
			req.Header.Set("Idempotency-Key", key)
		}
		gone := make(chan error)
		go func() {
			resp, err := ts.HTTP1.Do(req)
			if err == nil {
				resp.Body.Close()
			}
			gone <- err
		}()
		for n.Machine.Groups().Find("mailer") == nil || !strings.Contains(ts.Get("/v1/groups/mailer").Body, `"under_way":1`) {
			time.Sleep(time.Millisecond)
		}
		cancel()
		if err := <-gone; err == nil {
			t.Error("the worker got an answer")
		}
		<-queue.left
		waits := func() bool { return strings.Contains(ts.Get("/v1/groups/mailer").Body, `"waiting":1`) }
		if key == "" {
			eventually.True(t, "the event waits for another worker", waits)
			continue
		}
		for until := time.Now().Add(50 * time.Millisecond); time.Now().Before(until); {
			if waits() {
				t.Fatal("the event waits for another worker, though this one can ask for it again")
			}
		}
		if again := ts.Post("/v1/groups/mailer/lease", `{}`, "Idempotency-Key: "+key); !strings.Contains(again.Body, `"attempt":1`) {
			t.Errorf("the same key: %s", again.Body)
		}
	}
}

// watchedLeases closes the channel waits when a long-polling lease request reaches the queue.
type watchedLeases struct {
	httpapi.LeaseQueue
	waits chan struct{}
}

func (q watchedLeases) Lease(ctx context.Context, name string, want dispatch.Request, wait time.Duration) (*dispatch.Lease, error) {
	if wait > 0 {
		close(q.waits)
	}
	return q.LeaseQueue.Lease(ctx, name, want, wait)
}

// A stopping worker withdraws its pending lease request by resending its idempotency key. The original request then leases
// nothing, even before the node notices the disconnect.
func TestGroup_Withdrawn(t *testing.T) {
	const waits = `{"wait":"1m"}`
	t.Run("the request waits", func(t *testing.T) {
		queued := make(chan struct{})
		w := apitest.ServeWork(t, `{}`, func(o *httpapi.Options) { o.LeaseQueue = watchedLeases{o.LeaseQueue, queued} })
		first := make(chan apitest.Answer, 1)
		go func() { first <- w.Post("/v1/groups/mailer/lease", waits, "Idempotency-Key: k") }()
		select {
		case <-queued:
		case a := <-first:
			t.Fatalf("the first request does not wait: %d %s", a.Status, a.Body)
		}
		w.Lease(`{}`, "Idempotency-Key: k")
		w.AddEvents("a")
		if a := <-first; a.Status != 200 || !strings.Contains(a.Body, `"deliveries":[]`) {
			t.Errorf("the first request: %d %s", a.Status, a.Body)
		}
		if got := w.Lease(`{}`); len(got) != 1 || got[0].Attempt != 1 || got[0].Redelivered {
			t.Errorf("another worker: %+v", got)
		}
	})
	t.Run("the request is overtaken", func(t *testing.T) {
		w := apitest.ServeWork(t, `{}`)
		w.Lease(`{}`, "Idempotency-Key: k")
		w.AddEvents("a")
		begun := time.Now()
		if got := w.Lease(waits, "Idempotency-Key: k"); len(got) != 1 || got[0].Redelivered {
			t.Errorf("a program that goes on with the key: %+v", got)
		}
		if took := time.Since(begun); took < time.Second {
			t.Errorf("it took events after %s, before the node could notice a worker that has left", took)
		}
	})
	t.Run("the key keeps its events", func(t *testing.T) {
		w := apitest.ServeWork(t, `{}`)
		w.AddEvents("a", "b")
		w.Lease(`{}`, "Idempotency-Key: k")
		if got := w.Lease(waits, "Idempotency-Key: k"); len(got) != 1 || got[0].Event.Stream != "a" {
			t.Errorf("got %+v", got)
		}
	})
}

// A pending lease request returns when the node stops or the token is revoked.
func TestGroup_WaitEnds(t *testing.T) {
	w := apitest.ServeWork(t, `{}`)
	var made struct{ Token string }
	if err := json.Unmarshal([]byte(w.Post("/v1/tokens", `{"name":"w","work":["*"]}`, w.Operator()).Body), &made); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Store.Apply(w.Now.Load(), apitest.Command(t, event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})); err != nil {
		t.Fatal(err)
	}
	wait := func(token string) chan apitest.Answer {
		got := make(chan apitest.Answer, 1)
		go func() { got <- w.Post("/v1/groups/mailer/lease", `{"wait":"1m"}`, token) }()
		for w.RequestNode().Streams.Load() == 0 {
			time.Sleep(time.Millisecond)
		}
		return got
	}
	revoked := wait("Authorization: Bearer " + made.Token)
	w.Want(204, w.Do("DELETE", "/v1/tokens/w", "", w.Operator()))
	if a := <-revoked; a.Status != 401 {
		t.Errorf("the token was revoked: %d %s", a.Status, a.Body)
	}
	eventually.True(t, "the request has ended", func() bool { return w.RequestNode().Streams.Load() == 0 })
	stopped := wait(w.Operator())
	w.RequestNode().End()
	if a := <-stopped; a.Status != 200 || !strings.Contains(a.Body, `"deliveries":[]`) {
		t.Errorf("the node stops: %d %s", a.Status, a.Body)
	}
}

// A delivery is marked as redelivered unless the cluster knows that no worker has started it.
func TestGroup_Redelivered(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	w.AddEvents("order-1", "order-1", "order-1", "order-2")
	take := func(what string, want ...bool) []apitest.Delivered {
		t.Helper()
		got := w.Lease(`{"max":3,"run":3}`)
		var has []bool
		for _, d := range got {
			has = append(has, d.Redelivered)
		}
		if !slices.Equal(has, want) {
			t.Fatalf("%s: %v, want %v: %+v", what, has, want, got)
		}
		return got
	}
	got := take("new events", false, false, false)
	w.Settled(got[0], `"result":"retry","begun":false`)
	got = take("given back by a worker that stops", false, false, false)
	if got[0].Attempt != 1 {
		t.Errorf("it counts as attempt %d", got[0].Attempt)
	}
	w.Settled(got[0], `"result":"retry","in":"0s"`)
	got = take("the first one had been begun", true, false, false)
	w.Settled(got[0], apitest.Done)
	w.Now.Add(int64(time.Minute))
	got = take("the worker did not answer", true, true, false) // the third event belongs to another stream
	w.Settled(got[1], `"result":"retry","begun":false`)
	w.Settled(got[0], apitest.Done)
	w.Settled(got[2], apitest.Done)
	got = take("what was begun once stays so", true)
	w.Settled(got[0], `"result":"park"`)
	w.Want(200, w.Post("/v1/groups/mailer/parked/retry", `{}`))
	got = take("a person wants it again", true)
	w.Settled(got[0], apitest.Done)

	w.AddEvents("order-3")
	key := "Idempotency-Key: k"
	if first, again := w.Lease(`{}`, key), w.Lease(`{}`, key); first[0].Redelivered || !again[0].Redelivered {
		t.Errorf("a program asks again for what it had got: %+v, %+v", first, again)
	}
	w.Want(400, w.Post("/v1/groups/mailer/settle", `{"results":[{"position":3,"fence":4,"result":"done","begun":false}]}`))
}

// Events that were delivered before a group was moved, deleted or restored are marked as redelivered.
func TestGroup_RedeliveredAfterReset(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"order"}}`)
	w.AddEvents("order-1")
	w.Settled(w.Lease(`{}`)[0], apitest.Done)
	for what, begin := range map[string]func(){
		"moved": func() { w.Want(200, w.Post("/v1/groups/mailer/seek", `{"position":0}`)) },
		"defined again": func() {
			w.Want(204, w.Do("DELETE", "/v1/groups/mailer", ""))
			w.Want(201, w.Do("PUT", "/v1/groups/mailer", `{"match":{"category":"order"},"start":"beginning"}`, apitest.IsJSON))
		},
	} {
		begin()
		got := w.Lease(`{}`)
		if len(got) != 1 || !got[0].Redelivered {
			t.Errorf("%s: %+v", what, got)
		}
		w.Settled(got[0], apitest.Done)
	}
	w.Want(201, w.Do("PUT", "/v1/groups/other", `{"match":{"category":"order"},"start":"beginning"}`, apitest.IsJSON))
	if a := w.Want(200, w.Post("/v1/groups/other/lease", `{}`)); strings.Contains(a.Body, "redelivered") || !strings.Contains(a.Body, "order-1") {
		t.Errorf("another group: %s", a.Body)
	}
}
