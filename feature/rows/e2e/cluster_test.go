package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// Concurrent withdrawals through all nodes never overdraw an account, even across leader changes.
func TestGuard_HoldsForManyClientsAndLeaders(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nil)
	nodes := []*nodetest.Node{first, nodetest.Start(t, "n2", nil, first.Gossip), nodetest.Start(t, "n3", nil, first.Gossip)}
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	first.Define("account", nodetest.Accounts)
	const accountCount, deposit = 4, 50
	for i := range accountCount {
		if o := first.Propose(fmt.Sprintf("account-%d", i), "Deposited", deposit); !o.OK() {
			t.Fatalf("%+v", o)
		}
	}

	var clients sync.WaitGroup
	var mu sync.Mutex
	withdrawn := make(map[string]int)
	refused := 0
	seed := sample.Seed(t)
	for c := range 64 {
		rng := rand.New(rand.NewPCG(seed, uint64(c)))
		clients.Go(func() {
			for range 6 {
				account, amount := fmt.Sprintf("account-%d", rng.IntN(accountCount)), 1+rng.IntN(5)
				out := nodes[c%len(nodes)].Propose(account, "Withdrawn", amount)
				mu.Lock()
				switch {
				case out.OK():
					withdrawn[account] += amount
				case out.Code == event.GuardFailed:
					refused++
				default:
					t.Errorf("%+v", out)
				}
				mu.Unlock()
			}
		})
	}
	clients.Go(func() {
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			_ = first.Cluster().Transfer(ctx, "") // the load continues even if the transfer fails
			cancel()
		}
	})
	clients.Wait()
	if refused == 0 {
		t.Error("no withdrawal was refused: the guard was not tried")
	}
	for _, w := range nodes {
		first.Await(w) // w may have applied the last withdrawals first
	}
	for _, w := range nodes {
		for i := range accountCount {
			account := fmt.Sprintf("account-%d", i)
			if left := balance(w, first, account); left != deposit-withdrawn[account] || left < 0 {
				t.Errorf("%s on %s: %d of %d are left, %d were withdrawn", account, w.Options.ID, left, deposit, withdrawn[account])
			}
		}
	}
}

// balance reads an account on w, at the position that other has applied.
func balance(w *nodetest.Node, other *nodetest.Node, account string) int {
	w.T.Helper()
	_, position := other.Machine().Applied()
	s, err := rows.NewReader(w.Machine()).Row(w.T.Context(), "account", account, rows.Moment{}, position)
	if err != nil {
		w.T.Fatal(err)
	}
	var row struct{ Balance int }
	if err := json.Unmarshal(s.Row.State, &row); err != nil {
		w.T.Fatal(err)
	}
	return row.Balance
}

// A lagging node receives projection rows in a snapshot or computes them itself. Projections that validate appends (guards) are
// ready before it applies the first append, and the others catch up later.
func TestProjection_RowsAfterSnapshotInstall(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nil)
	first.Define("account", nodetest.Accounts)
	first.Define("texts", `{"match":{"category":"s"},"key":"event.type","when":{"*":"{'n': (has(state.n) ? state.n : 0) + 1}"}}`)
	first.Propose("account-1", "Deposited", 7)
	first.Append(300)
	first.Compact()
	second := nodetest.Start(t, "n2", nil, first.Gossip)
	second.Await(first)
	second.Expect("snapshot fetched", 1)
	expectRows(t, second, first)

	// Stop a node until the entries that it needs have been compacted.
	third := nodetest.Start(t, "n3", nil, first.Gossip)
	third.Await(first)
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	third.Stop()
	first.Append(50)
	first.Propose("account-1", "Deposited", 5)
	first.Define("late", nodetest.Accounts)
	first.Propose("account-1", "Withdrawn", 1)
	first.Compact()
	third.Log.Clear()
	third.Start()
	third.Await(first)
	expectRows(t, third, first)
	if o := third.Propose("account-1", "Withdrawn", 12); o.Code != event.GuardFailed {
		t.Errorf("a withdrawal of more than there is: %+v", o)
	}
	if o := third.Propose("account-1", "Withdrawn", 11); !o.OK() {
		t.Errorf("a withdrawal of all there is: %+v", o)
	}
	expectRows(t, third, first)
	expectRows(t, second, first)
}

// A voter with an unreachable HTTP address does not block activation. The test also lists and deletes projections.
func TestProjection_ActivatesWithUnreachableVoter(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nil)
	nodetest.Start(t, "n2", nil, first.Gossip)
	nodetest.Start(t, "n3", func(o *node.Options) { o.Cluster.HTTP = "http://" + testnode.FreeAddress(t) }, first.Gossip)
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	first.Define("account", nodetest.Accounts)
	if status := first.Ask(t, "DELETE", "/v1/projections/none", "", nil); status != 404 {
		t.Errorf("delete what is not there: %d", status)
	}
	var list struct{ Projections []api.Projection }
	if status := first.Ask(t, "GET", "/v1/projections", "", &list); status != 200 || len(list.Projections) != 1 || list.Projections[0].State != api.StateLive {
		t.Errorf("list %d %+v", status, list)
	}
	if status := first.Ask(t, "DELETE", "/v1/projections/account", "", nil); status != 204 {
		t.Errorf("delete: %d", status)
	}
	if status := first.Ask(t, "GET", "/v1/projections/account", "", nil); status != 404 {
		t.Errorf("status of what is deleted: %d", status)
	}
}

// A schema with an upcast rebuilds only the projections that contain events of its type.
func TestProjection_UpcastRebuildsOnlyAffected(t *testing.T) {
	t.Parallel()
	n := nodetest.Start(t, "n1", nil)
	merged := func(category string) string { return fmt.Sprintf(`{"match":{"category":%q}}`, category) }
	n.Define("cities", merged("city"))
	n.Define("orders", merged("order"))
	n.Propose("city-1", "Founded", 1)
	n.Propose("order-1", "Placed", 1)
	before := n.Machine().Catalog()
	eventually.True(t, "the schema to be in force", func() bool {
		const body = `{"schema":{},"upcast":"{'n': data.amount}","examples":[{"old":{"amount":1},"new":{"n":1}}]}`
		return n.Ask(t, "PUT", "/v1/types/Placed/schemas/1?stop_rows=true", body, nil) < 300 && n.Machine().Catalog().Types().Newest("Placed") == 1
	})
	for name, anew := range map[string]bool{"cities": false, "orders": true} {
		was, _ := before.Find(name)
		if is, _ := n.Machine().Catalog().Find(name); (is.ID != was.ID) != anew {
			t.Errorf("%s: generation %d, then %d", name, was.ID, is.ID)
		}
	}
}

// A definition whose guards would reject every append is not activated, and appends continue.
func TestProjection_BlockedDefinitionUnderLoad(t *testing.T) {
	t.Parallel()
	n := nodetest.Start(t, "n1", nil)
	const guards = `"when":{"*":"{'sum': (has(state.sum) ? state.sum : 0) + event.data.amount}"},"guards":{"Paid":[{"rule":"event.data.amount > 0"}]}}`
	n.Define("paid", `{`+guards)
	stop := make(chan struct{})
	var writers sync.WaitGroup
	for i := range 4 {
		writers.Go(func() {
			for at := 1; ; at++ {
				select {
				case <-stop:
					return
				default:
				}
				if o := n.Propose(fmt.Sprintf("p-%d", i), "Paid", at); !o.OK() {
					t.Errorf("refused: %+v, %+v", o, o.Guard)
					return
				}
			}
		})
	}
	eventually.True(t, "events without a key", func() bool { _, now := n.Machine().Applied(); return now > 4*100 })
	var status api.Projection
	eventually.True(t, "the definition", func() bool { // under this load, the request may need a retry
		return n.Ask(t, "PUT", "/v1/projections/paid?force=true", `{"key":"event.data.amount > 90 ? event.data.who : event.stream",`+guards, nil) < 300
	})
	eventually.True(t, "the event that is in the way", func() bool {
		n.Ask(t, "GET", "/v1/projections/paid", "", &status)
		return status.Next != nil && status.Next.Blocked != nil
	})
	eventually.True(t, "its message", func() bool {
		return n.Log.Count("not activated: one event would make its guards reject every append") == 1
	})
	_, position := n.Machine().Applied()
	eventually.True(t, "more appends", func() bool { _, now := n.Machine().Applied(); return now > position+100 })
	if live, _ := n.Machine().Catalog().Find("paid"); live.ID != status.Generation || status.Next.Blocked.Position <= live.ID {
		t.Errorf("generation %d is in force; the status was %+v", live.ID, status)
	}
	close(stop)
	writers.Wait()
	n.Define("paid", `{"key":"event.stream",`+guards)
}

// expectRows compares the rows of all projections of two nodes.
func expectRows(t *testing.T, got, want *nodetest.Node) {
	t.Helper()
	want.Await(got) // got may have applied the last events first
	_, position := want.Machine().Applied()
	for _, name := range want.Machine().Catalog().Names() {
		page := func(w *nodetest.Node) string {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			p, err := rows.NewReader(w.Machine()).Rows(ctx, name, rows.Query{Limit: 100, Bytes: 1 << 20}, position)
			if err != nil {
				t.Fatalf("%s on %s: %v", name, w.Options.ID, err)
			}
			text := ""
			for _, r := range p.Rows {
				text += fmt.Sprintf("%s %s %d %d\n", r.Key, r.Row.State, r.Row.Events, r.Row.Last)
			}
			return text
		}
		if g, w := page(got), page(want); g != w || w == "" {
			t.Errorf("%s on %s has\n%swant\n%s", name, got.Options.ID, g, w)
		}
	}
}
