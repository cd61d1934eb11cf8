package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node/nodetest"
)

// payment is an event of the model, with the amount that the latest schema gives it.
type payment struct {
	stream, owner, tag string
	amount             int
}

type paymentRow struct {
	Key   string
	State struct {
		Owner string
		Sum   int
	}
}

// indexHistory performs operations on a cluster and on a model, which is a list of the remaining events.
type indexHistory struct {
	t        *testing.T
	rng      *rand.Rand
	nodes    []*nodetest.Node
	payments []payment
	typ      string // current name of the event type
	schemas  int    // number of schemas under that name
	serial   int    // makes tags and names unique
}

var indexedGuards = map[string]string{"async": `{}`, "guarded": `{"Paid":[{"rule":"true"}]}`}

func (h *indexHistory) anyNode() *nodetest.Node { return h.nodes[h.rng.IntN(len(h.nodes))] }

func (h *indexHistory) anyOf(all ...string) string { return all[h.rng.IntN(len(all))] }

func (h *indexHistory) ask(method, path, body string, into any) {
	h.t.Helper()
	if status := h.anyNode().Ask(h.t, method, path, body, into); status >= 300 {
		h.t.Fatalf("%s %s %s: status %d", method, path, body, status)
	}
}

func (h *indexHistory) pay() {
	for range 5 {
		h.serial++
		p := payment{h.anyOf("cart-", "order-") + h.anyOf("1", "2", "3", "4"), h.anyOf("åsa", "ÅSA", "bo"), fmt.Sprint("t:", h.serial/4), h.rng.IntN(21) - 10}
		h.ask("POST", "/v1/streams/"+p.stream+"/events",
			fmt.Sprintf(`{"type":%q,"tags":[%q],"data":{"owner":%q,"amount":%d}}`, h.typ, p.tag, p.owner, p.amount), nil)
		h.payments = append(h.payments, p)
	}
}

// reindex replaces an unused index. Its name sorts before or after the queried index, which can renumber that one. It does
// not wait for the build.
func (h *indexHistory) reindex() {
	for _, name := range slices.Sorted(maps.Keys(indexedGuards)) {
		h.ask("PUT", "/v1/projections/"+name, fmt.Sprintf(`{"match":{"types":["Paid"]},"init":{"sum":0},"guards":%s,
			"when":{"Paid":"{'sum': state.sum + event.data.amount, 'owner': event.data.owner}"},
			"indexes":{"owner":["nocase(owner)","sum"],"%s%d":["sum"]}}`, indexedGuards[name], h.anyOf("a", "z"), h.serial), nil)
	}
}

func (h *indexHistory) register(fields string, amount int) {
	h.schemas++
	h.ask("PUT", fmt.Sprintf("/v1/types/%s/schemas/%d", h.typ, h.schemas),
		fmt.Sprintf(`{"schema":{},%s,"examples":[{"old":{"owner":"","amount":1},"new":{"owner":"","amount":%d}}]}`, fields, amount), nil)
	for _, n := range h.nodes {
		eventually.True(h.t, "an active schema", func() bool { return int(n.Machine().Catalog().Types().Newest(h.typ)) == h.schemas })
	}
}

// upcast reverses the order of the sums.
func (h *indexHistory) upcast() {
	h.register(`"upcast":"{'owner': data.owner, 'amount': 0 - data.amount}"`, -1)
	for i := range h.payments {
		h.payments[i].amount *= -1
	}
}

func (h *indexHistory) rename() {
	name := fmt.Sprint("Paid", h.serial)
	h.register(`"upcast":"data","renamed":"`+name+`"`, 1)
	h.typ, h.schemas = name, 0
}

func (h *indexHistory) erase() {
	tag := h.payments[h.rng.IntN(len(h.payments))].tag
	h.anyNode().Erase(tag)
	h.payments = slices.DeleteFunc(h.payments, func(p payment) bool { return p.tag == tag })
}

func (h *indexHistory) delete() {
	stream := h.payments[h.rng.IntN(len(h.payments))].stream
	h.ask("DELETE", "/v1/streams/"+stream, "", nil)
	h.payments = slices.DeleteFunc(h.payments, func(p payment) bool { return p.stream == stream })
}

// offboard erases and deletes all streams with a prefix.
func (h *indexHistory) offboard() {
	prefix := h.payments[h.rng.IntN(len(h.payments))].stream[:3]
	h.ask("POST", "/v1/erasures", `{"stream_prefix":"`+prefix+`","reason":"test"}`, nil)
	h.payments = slices.DeleteFunc(h.payments, func(p payment) bool { return strings.HasPrefix(p.stream, prefix) })
	h.check("async", func() { h.ask("DELETE", "/v1/streams?prefix="+prefix, "", nil) })
}

func (h *indexHistory) expire() {
	h.ask("PUT", "/v1/expiry/cart", `{"after":"1s"}`, nil)
	for _, n := range h.nodes {
		h.nodes[0].Await(n)
	}
	h.payments = slices.DeleteFunc(h.payments, func(p payment) bool {
		expires := strings.HasPrefix(p.stream, "cart-")
		eventually.True(h.t, p.stream+" to expire", func() bool {
			v := h.nodes[0].Machine().View(0)
			defer v.Close()
			version, err := v.Version(p.stream)
			return !expires || err == nil && version == 0
		})
		return expires
	})
	// If the leader changes during the request, its retry may find that the rule is already gone.
	if status := h.anyNode().Ask(h.t, "DELETE", "/v1/expiry/cart", "", nil); status >= 300 && status != http.StatusNotFound {
		h.t.Fatalf("end the expiry: status %d", status)
	}
}

func (h *indexHistory) changeLeader() {
	eventually.Succeeds(h.t, func() error { return h.nodes[0].Cluster().Transfer(h.t.Context(), "") })
}

// grow makes a cluster of three from one node.
func (h *indexHistory) grow(first *nodetest.Node) {
	h.nodes = []*nodetest.Node{first, nodetest.Start(h.t, "n2", nil, first.Gossip), nodetest.Start(h.t, "n3", nil, first.Gossip)}
	eventually.True(h.t, "three voters", func() bool { return first.Voters() == 3 })
}

// restore replaces the cluster with a backup that lacks the latest payments.
func (h *indexHistory) restore() {
	dir, _ := h.anyNode().Save()
	saved := len(h.payments)
	h.pay()
	h.payments = h.payments[:saved]
	for _, n := range h.nodes {
		n.Stop()
	}
	first, _ := nodetest.Restore(h.t, "n1", dir)
	h.grow(first)
	h.ask("POST", "/v1/cluster/resume", "", nil)
}

// anyQuery returns the parameters of a random query, and the rows that the model expects.
func (h *indexHistory) anyQuery() (url.Values, []paymentRow) {
	byKey := map[string]paymentRow{}
	for _, p := range h.payments {
		row := byKey[p.stream]
		row.Key, row.State.Owner, row.State.Sum = p.stream, p.owner, row.State.Sum+p.amount
		byKey[p.stream] = row
	}
	want := slices.SortedFunc(maps.Values(byKey), func(a, b paymentRow) int {
		return cmp.Or(cmp.Compare(strings.ToLower(a.State.Owner), strings.ToLower(b.State.Owner)), a.State.Sum-b.State.Sum, cmp.Compare(a.Key, b.Key))
	})
	query := url.Values{"index": {"owner"}, "limit": {"2"}, "count": {"true"}, "order": {h.anyOf("asc", "desc")}}
	if query.Get("order") == "desc" {
		slices.Reverse(want)
	}
	if least := h.rng.IntN(30) - 10; least < 3 {
		query.Set("match", `{"owner":"Åsa"}`)
		query.Set("range", fmt.Sprintf(`{"sum":{"gte":%d}}`, least))
		want = slices.DeleteFunc(want, func(r paymentRow) bool { return r.State.Owner == "bo" || r.State.Sum < least })
	}
	if prefix := h.anyOf("", "", "cart-"); prefix != "" {
		query.Set("prefix", prefix)
		want = slices.DeleteFunc(want, func(r paymentRow) bool { return !strings.HasPrefix(r.Key, prefix) })
	}
	return query, want
}

// check reads each page of a query from a random node. It calls between after the first page.
func (h *indexHistory) check(name string, between func()) {
	query, want := h.anyQuery()
	total := len(want)
	for more := true; more; between = func() {} {
		var page struct {
			Rows   []paymentRow
			Next   string
			Count  int
			Capped bool `json:"count_capped"`
		}
		begun := time.Now()
		h.ask("GET", "/v1/projections/"+name+"/rows?"+query.Encode(), "", &page)
		n := min(2, len(want))
		ranOutOfTime := page.Next != "" && time.Since(begun) >= 2*time.Second // the time limit of a page is longer
		if len(page.Rows) == 1 && ranOutOfTime {
			n = min(n, 1)
		}
		if more = page.Next != ""; !slices.Equal(page.Rows, want[:n]) || more != (n < len(want)) {
			h.t.Fatalf("%s, %v: got %+v, want %d of %+v", name, query, page, n, want)
		}
		mayBeCapped := time.Since(begun) >= time.Second
		if page.Capped && !mayBeCapped || !page.Capped && page.Count != total {
			h.t.Fatalf("%s, %v: got %+v, want a count of %d", name, query, page, total)
		}
		want = want[n:]
		query.Set("after", page.Next)
		between()
	}
}

// Indexed pages match a model after each operation of a random history, while rebuilds and removals continue in the
// background. Operations that change no row happen between two pages, so cursors must survive them.
func TestIndex_ClusterMatchesModel(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	h := &indexHistory{t: t, rng: rand.New(rand.NewPCG(sample.Seed(t), 0)), typ: "Paid"}
	h.grow(nodetest.Start(t, "n1", nil))
	h.reindex()
	paging := func(step func()) func() { return func() { h.check(h.anyOf("async", "guarded"), step) } }
	steps := map[string]func(){
		"upcast": h.upcast, "erase": h.erase, "delete": h.delete, "expire": h.expire, "offboard": h.offboard,
		"rename": paging(h.rename), "reindex": paging(h.reindex), "change the leader": paging(h.changeLeader), "restore": paging(h.restore),
	}
	order := slices.Repeat(append(slices.Sorted(maps.Keys(steps)), "erase", "erase", "upcast"), sample.Size(1, 5))
	h.rng.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, name := range order {
		t.Log(name)
		for _, step := range []func(){h.pay, steps[name]} {
			step()
			h.check("async", func() {})
			h.check("guarded", func() {})
		}
	}
}
