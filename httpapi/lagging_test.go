package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// behind is a server that has not applied an acknowledged change. It catches up only when it calls ReadIndex or proposes a command.
type behind struct {
	*apitest.Server
	missed atomic.Pointer[func()]
	rounds atomic.Int64 // calls of ReadIndex
}

// behindNode is the fake cluster of a lagging server (see behind).
type behindNode struct {
	*apitest.Node
	of *behind
}

func serveBehind(t *testing.T, store *apitest.Node) *behind {
	b := &behind{}
	b.Server = apitest.Serve(t, store, func(o *httpapi.Options) { o.Cluster = behindNode{store, b} })
	return b
}

// misses sets the committed change that this node has not applied yet.
func (b *behind) misses(change func()) { b.missed.Store(&change) }

func (b *behind) catchUp() {
	if change := b.missed.Swap(nil); change != nil {
		(*change)()
	}
}

func (n behindNode) ReadIndex(ctx context.Context) error {
	n.of.rounds.Add(1)
	n.of.catchUp()
	return n.Node.ReadIndex(ctx)
}

func (n behindNode) ProposeSystem(ctx context.Context, c event.Command) (event.Outcome, error) {
	n.of.catchUp()
	return n.Node.ProposeSystem(ctx, c)
}

func (b *behind) upgrade(t *testing.T) {
	c := apitest.Command(t, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNewest})
	if o, err := b.Store.ProposeSystem(t.Context(), c); err != nil || !o.OK() {
		t.Errorf("upgrade: %+v, %v", o, err)
	}
}

// lease leases a group's next event, and returns its position and fencing token as JSON fields.
func (b *behind) lease(t *testing.T, group string) string {
	t.Helper()
	var leased struct {
		Deliveries []struct {
			Event struct{ Position uint64 }
			Fence uint64
		}
	}
	a := b.Post("/v1/groups/"+group+"/lease", "{}")
	if err := json.Unmarshal([]byte(a.Body), &leased); err != nil || len(leased.Deliveries) != 1 {
		t.Fatalf("lease: %s, %v", a.Body, err)
	}
	return fmt.Sprintf(`"position":%d,"fence":%d`, leased.Deliveries[0].Event.Position, leased.Deliveries[0].Fence)
}

const (
	orderEvents = "/v1/streams/order-1/events"
	orderGroup  = `{"match":{"category":"order"}}`
)

func TestBehind_ClusterVersion(t *testing.T) {
	for _, tt := range []struct {
		method, path, body string
		needs              uint32
		want               int
	}{
		{"POST", "/v1/append", `{"in":"1h","events":[{"stream":"a","type":"T"}]}`, event.ClusterVersionGroups, 202},
		{"PUT", "/v1/processes/fulfil", `{"key":"order","begins":"Placed"}`, event.ClusterVersionGroups, 204},
		{"POST", "/v1/cluster/resume", "", event.ClusterVersionGroups, 204},
		{"POST", "/v1/tokens", `{"name":"shop","delete":["order-*"]}`, event.ClusterVersionDeletions, 201},
	} {
		t.Run(tt.path, func(t *testing.T) {
			b := serveBehind(t, apitest.NewNodeAt(tt.needs-1))
			b.Do(tt.method, tt.path, tt.body, apitest.IsJSON, b.Operator()).Check(t, 400, "cluster version")
			b.misses(func() { b.upgrade(t) })
			b.Do(tt.method, tt.path, tt.body, apitest.IsJSON, b.Operator()).Check(t, tt.want)
		})
	}
	t.Run("extend", func(t *testing.T) {
		b := serveBehind(t, apitest.NewNodeAt(event.ClusterVersionRedelivered-1))
		b.Do("PUT", "/v1/groups/mail", orderGroup, apitest.IsJSON).Check(t, 201)
		b.Post(orderEvents, `{"type":"Placed"}`).Check(t, 201)
		delivery := b.lease(t, "mail")
		b.misses(func() { b.upgrade(t) })
		b.Post("/v1/groups/mail/settle", `{"results":[{`+delivery+`,"result":"extend","in":"1m"}]}`).Check(t, 200)
	})
}

func TestBehind_TimerWithNewSchema(t *testing.T) {
	b := serveBehind(t, apitest.NewNode())
	const timer = `{"in":"1h","events":[{"stream":"a","type":"Placed","schema":1,"data":{}}]}`
	if a := b.Post("/v1/append", timer); a.Status < 400 {
		t.Fatalf("without the schema: %d %s", a.Status, a.Body)
	}
	b.misses(func() { b.Registers(t, "Placed", `{"schema":{}}`) })
	b.Post("/v1/append", timer).Check(t, 202)
}

func TestBehind_PermissionForRenamedType(t *testing.T) {
	b := serveBehind(t, apitest.NewNode())
	shop := b.Token(t, "shop", event.Rights{Append: []string{"order-*:Placed"}})
	b.Require()
	b.misses(func() {
		b.Do("PUT", "/v1/types/Placed/schemas/1", `{"schema":{},"upcast":"data","renamed":"Ordered","examples":[{"old":1,"new":1}]}`, apitest.IsJSON, b.Operator()).Check(t, 201)
	})
	b.Post(orderEvents, `{"type":"Ordered"}`, shop).Check(t, 201)
}

// A client asks a lagging node for an event by its ID. A local read misses it, but a linearizable read catches up and finds it.
func TestBehind_EventByID(t *testing.T) {
	store := apitest.NewNode()
	b := serveBehind(t, store)
	last := store.AddEvents(event.Event{Stream: "a", Type: "T"})
	path := "/v1/events/" + store.All()[last-1].ID
	for _, path := range []string{path, path + "/record"} {
		store.SetLimit(last - 1)
		b.misses(func() { store.SetLimit(0) })
		b.Get(path+"?consistency=local").Check(t, 404)
		b.Get(path).Check(t, 200)
	}
}

func TestBehind_Groups(t *testing.T) {
	t.Run("parked in a group that was defined again", func(t *testing.T) {
		b := serveBehind(t, apitest.NewNode())
		b.Do("PUT", "/v1/groups/mail", orderGroup, apitest.IsJSON).Check(t, 201)
		b.misses(func() {
			b.Do("DELETE", "/v1/groups/mail", "").Check(t, 204)
			b.Do("PUT", "/v1/groups/mail", orderGroup, apitest.IsJSON).Check(t, 201)
			b.Post(orderEvents, `{"type":"Placed"}`).Check(t, 201)
			b.Post("/v1/groups/mail/settle", `{"results":[{`+b.lease(t, "mail")+`,"result":"park"}]}`).Check(t, 200)
		})
		b.Post("/v1/groups/mail/parked/drop", "{}").Check(t, 200, `"events":1`)
	})
	t.Run("an append settles in a group that was defined again", func(t *testing.T) {
		b := serveBehind(t, apitest.NewNode())
		b.Do("PUT", "/v1/groups/mail", orderGroup, apitest.IsJSON).Check(t, 201)
		b.Post(orderEvents, `{"type":"Placed"}`).Check(t, 201)
		settles := `{"events":[{"stream":"a","type":"T"}],"settles":[{"group":"mail",` + b.lease(t, "mail") + `}]}`
		b.Do("DELETE", "/v1/groups/mail", "").Check(t, 204)
		b.Post("/v1/append", settles).Check(t, 404)
		b.misses(func() { b.Do("PUT", "/v1/groups/mail", orderGroup, apitest.IsJSON).Check(t, 201) })
		b.Post("/v1/append", settles).Check(t, 409)
	})
}

func TestBehind_Processes(t *testing.T) {
	const definition = `{"key":"order","begins":"Placed"}`
	report := func(b *behind, delivery, what string) apitest.Answer {
		return b.Post("/v1/processes/fulfil/report", `{"begins":"Placed","worker":"w","attempt":1,`+delivery+`,`+what+`}`)
	}
	t.Run("the group has become one of processes", func(t *testing.T) {
		b := serveBehind(t, apitest.NewNode())
		b.Do("PUT", "/v1/groups/fulfil", `{"match":{"types":["Placed"]},"key":"tag:order"}`, apitest.IsJSON).Check(t, 201)
		b.Post(orderEvents, `{"type":"Placed","tags":["order:1"]}`).Check(t, 201)
		delivery := b.lease(t, "fulfil")
		report(b, delivery, `"opens":true`).Check(t, 400, "no workflows")
		b.misses(func() { b.Do("PUT", "/v1/processes/fulfil", definition, apitest.IsJSON).Check(t, 204) })
		report(b, delivery, `"opens":true`).Check(t, 200)
	})
	t.Run("a wait for a row of a new projection", func(t *testing.T) {
		b := serveBehind(t, apitest.NewNode())
		b.Do("PUT", "/v1/processes/fulfil", definition, apitest.IsJSON).Check(t, 204)
		b.Post(orderEvents, `{"type":"Placed","tags":["order:1"]}`).Check(t, 201)
		delivery := b.lease(t, "fulfil")
		b.misses(func() {
			b.Do("PUT", "/v1/projections/stock", `{"match":{"category":"item"},"init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`, apitest.IsJSON).Check(t, 202)
		})
		report(b, delivery, `"waits":{"row":{"projection":"stock","key":"item-1","where":"state.n > 0"}}`).Check(t, 200, `"how":"settled"`)
	})
}

// A lagging node that catches up for a request then detects that its token was revoked, even if the request appends nothing.
func TestBehind_RevokedToken(t *testing.T) {
	b := serveBehind(t, apitest.NewNode())
	b.Post(orderEvents, `{"type":"Placed"}`).Check(t, 201)
	b.Do("PUT", "/v1/groups/mail", orderGroup, apitest.IsJSON).Check(t, 201)
	b.Require()
	for i, r := range []struct{ method, path, body string }{
		{"GET", "/v1/timers", ""},
		{"GET", "/v1/timers/none", ""},
		{"GET", "/v1/erasures/none", ""},
		{"PUT", "/v1/groups/mail", orderGroup},
		{"POST", "/v1/groups/mail/parked/drop", "{}"},
		{"POST", "/v1/erasures?dry_run=true", `{"stream":"order-1"}`},
		{"DELETE", "/v1/streams/order-1?dry_run=true", ""},
		{"DELETE", "/v1/streams?prefix=order-&dry_run=true", ""},
		{"PUT", "/v1/expiry/order?dry_run=true", `{"after":"30d"}`},
		{"PUT", "/v1/types/Placed/schemas/1?dry_run=true", `{"schema":{}}`},
		{"POST", "/v1/cluster/transfer", "{}"},
		{"POST", "/v1/cluster/upgrade", `{"hold":true}`},
		{"PUT", "/v1/cluster/size", `{"size":5}`},
		{"DELETE", "/v1/cluster/members/node-2", ""},
	} {
		name := fmt.Sprint("admin-", i)
		token := b.Token(t, name, event.Rights{Admin: true})
		b.misses(func() { b.Do("DELETE", "/v1/tokens/"+name, "", b.Operator()).Check(t, 204) })
		if a := b.Do(r.method, r.path, r.body, apitest.IsJSON, token); a.Status != 401 {
			t.Errorf("%s %s: %d %s", r.method, r.path, a.Status, strings.TrimSpace(a.Body))
		}
	}
}

// A lagging node catches up before it rejects a request, and reports the missing leader if it cannot. Checks that pass, or that
// fail regardless of the log, need no ReadIndex.
func TestBehind_WithoutLeader(t *testing.T) {
	store := apitest.NewNode()
	b := serveBehind(t, store)
	shop := b.Token(t, "shop", event.Rights{Append: []string{"order-*:Placed"}})
	plain := b.Token(t, "plain", event.Rights{Append: []string{"order-*"}})
	b.Require()
	store.Set(func() { store.Indexed = cluster.ErrNoLeader })
	b.Post(orderEvents, `{"type":"Placed"}`, shop).Check(t, 201)
	b.Post(orderEvents, `{"type":"Placed"}`, shop, `If-Match: "7"`).Check(t, 412)
	b.Post("/v1/append", `{"in":"1h","events":[{"stream":"order-1","type":"Placed"}]}`, shop).Check(t, 202)
	b.Post("/v1/append", `{"events":[{"stream":"a","type":"T"}]}`, plain).Check(t, 403)
	if got := b.rounds.Load(); got != 0 {
		t.Errorf("%d read rounds", got)
	}
	b.Post(orderEvents, `{"type":"Paid"}`, shop).Check(t, 503)
	b.Get("/v1/erasures/none", b.Operator()).Check(t, 503)
	b.Get("/v1/erasures/none?nodes=self", b.Operator()).Check(t, 404)
}
