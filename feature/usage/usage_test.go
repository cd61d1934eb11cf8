package usage

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/access"
)

// world is a Book, which meters usage per token, together with a token registry.
type world struct {
	*Book
	t      *testing.T
	tokens *access.Registry
	last   uint64
}

func newWorld(t *testing.T) *world {
	tokens := access.NewRegistry()
	return &world{Book: NewBook(func() *access.Registry { return tokens }), t: t, tokens: tokens}
}

func (w *world) apply(typ string, body any) uint64 {
	w.t.Helper()
	c, err := event.SystemCommand(event.StreamAccess, typ, body)
	if err != nil {
		w.t.Fatal(err)
	}
	w.last++
	e := c.Append.Events[0]
	e.Position, e.Time = w.last, time.Now().UnixNano()
	if err := w.tokens.Apply(&e); err != nil {
		w.t.Fatal(err)
	}
	return w.last
}

func (w *world) create(t event.TokenCreated) uint64 { return w.apply(event.TypeTokenCreated, t) }

// metric returns the values of a metric by token.
func (w *world) metric(name string) map[string]float64 {
	w.t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(w.Book)
	families, err := registry.Gather()
	if err != nil {
		w.t.Fatal(err)
	}
	values := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() == name {
				values[m.Label[0].GetValue()] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return values
}

func TestAccount_Rate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		number := w.create(event.TokenCreated{Name: "wild", Limit: event.Limit{Rate: 10}})
		a, taken := w.Account(number), 0
		time.Sleep(time.Hour) // the burst is limited to one second's allowance
		for range 10_000 {
			if !a.Take(1, AtOnce).Refused {
				taken++
			}
			time.Sleep(time.Millisecond)
		}
		if taken != 110 {
			t.Errorf("%d were taken in 10 s, want 110", taken)
		}
		time.Sleep(time.Minute)
		if v := a.Take(1000, AtOnce); v.Refused || v.Wait != 0 {
			t.Errorf("more than the rate at once: %+v", v)
		}
		if v := a.Take(1, Flowing); !v.Refused || v.Wait != 100*time.Second-Flowing.Debt {
			t.Errorf("after it: %+v", v)
		}
		bill := a.Charge(1)
		if a.Delay(bill) == 0 {
			t.Error("a long response goes on in debt")
		}
		w.apply(event.TypeTokenLimited, event.TokenLimited{Number: number, Rate: new(uint32(20))})
		if v := a.Take(1, AtOnce); v.Refused || a.Delay(bill) != 0 {
			t.Errorf("the debt has outlasted its rate: %+v", v)
		}
	})
}

func TestMetrics_Labels(t *testing.T) {
	w := newWorld(t)
	w.Account(w.create(event.TokenCreated{Name: others})).Count(Requests, 1)
	for i := range maxLabels + 2 {
		w.Account(w.create(event.TokenCreated{Name: fmt.Sprint("t", i)})).Count(Requests, 1)
	}
	if got := w.metric("cairn_token_requests_total"); len(got) != maxLabels+1 || got[others] != 3 || got["t0"] != 1 {
		t.Errorf("got %v", got)
	}
	w.apply(event.TypeTokenRevoked, event.TokenRevoked{Number: w.last})
	w.apply(event.TypeTokenRevoked, event.TokenRevoked{Number: 2})
	if got := w.metric("cairn_token_requests_total"); len(got) != maxLabels || got[others] != 3 || got["t0"] != 0 {
		t.Errorf("after two were revoked: %v", got)
	}
	w.Account(w.create(event.TokenCreated{Name: "new"})).Count(Requests, 1)
	if got := w.metric("cairn_token_requests_total"); got["new"] != 1 {
		t.Errorf("the free label is not used: %v", got)
	}
	if slices.ContainsFunc(w.Totals(), func(t api.TokenUsage) bool { return t.Name == "t0" }) {
		t.Error("a revoked name is reported")
	}
}

func TestMetrics_Expiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		w, now := newWorld(t), time.Now()
		for name, lasts := range map[string]time.Duration{"long ago": 2 * day, "today": 9*day + time.Hour, "replaced": 9*day + time.Hour, "soon": 11 * day} {
			w.create(event.TokenCreated{Name: name, Expires: now.Add(lasts)})
		}
		time.Sleep(10 * day)
		w.create(event.TokenCreated{Name: "replaced"})
		w.create(event.TokenCreated{Name: "for an hour", Expires: time.Now().Add(time.Hour)})
		want := map[string]float64{"today": float64(now.Add(9*day + time.Hour).Unix()), "soon": float64(now.Add(11 * day).Unix())}
		if got := w.metric("cairn_token_expiry_timestamp_seconds"); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestReport(t *testing.T) {
	node := func(earlier, now, guards float64) *api.Usage {
		return &api.Usage{
			Tokens:      []api.TokenUsage{{Name: "earlier", Total: api.Used{Requests: earlier}}, {Name: "now", Subscriptions: 1, Total: api.Used{Requests: now}}},
			Projections: []api.ProjectionUsage{{Name: "p", Total: api.Spent{Guards: guards}}},
		}
	}
	before := Sample{"a": node(1000, 10, 1), "restarted": node(0, 500, 9), "gone": node(1, 1, 1)}
	after := Sample{"a": node(1000, 30, 2), "restarted": node(0, 4, 0.5), "gone": nil}
	got := Report(before, after, 2*time.Second)
	wantTokens := []api.TokenUsage{
		{Name: "now", Subscriptions: 2, PerSecond: api.Used{Requests: 12}, Total: api.Used{Requests: 34}},
		{Name: "earlier", Total: api.Used{Requests: 1000}},
	}
	wantProjections := []api.ProjectionUsage{{Name: "p", PerSecond: api.Spent{Guards: 0.5}, Total: api.Spent{Guards: 2}}}
	if !slices.Equal(got.Tokens, wantTokens) || !slices.Equal(got.Projections, wantProjections) || !slices.Equal(got.Missing, []string{"gone"}) {
		t.Errorf("got %+v", got)
	}
}

// A user cannot exceed their rate limit by signing in with different subsets of their roles.
func TestAccount_RateIsSharedAcrossRoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		role := func(name string, rate uint32) uint64 {
			return w.create(event.TokenCreated{Name: name, Role: event.Role{Provider: "co"}, Limit: event.Limit{Rate: rate}})
		}
		slow, slower := role("slow", 20), role("slower", 10)
		account := func(user uint64, roles ...uint64) *Account {
			return w.Account(w.apply(event.TypeRolesGranted, event.RolesGranted{User: user, Roles: roles}))
		}
		ann := w.apply(event.TypeUserAdded, event.UserAdded{Name: "co:ann", Subject: []byte("ann")})
		bob := w.apply(event.TypeUserAdded, event.UserAdded{Name: "co:bob", Subject: []byte("bob")})
		account(ann, slower).Take(100, AtOnce)
		for _, a := range []*Account{account(ann, slow), account(ann, slow, slower)} {
			if v := a.Take(1, AtOnce); !v.Refused || v.Wait != 9*time.Second {
				t.Errorf("with other roles: %+v", v)
			}
		}
		if v := account(bob, slower).Take(1, AtOnce); v.Refused {
			t.Errorf("another user: %+v", v)
		}
	})
}

// Revoking a token removes its limit, but must not resume its paused streaming responses.
func TestAccount_RevokedWaits(t *testing.T) {
	w := newWorld(t)
	w.apply(event.TypeAuthRequired, event.AuthRequired{}) // tokens are numbered by position, and 1 is reserved for the operator
	number := w.create(event.TokenCreated{Name: "leaked", Limit: event.Limit{Paused: true}})
	a := w.Account(number)
	w.apply(event.TypeTokenRevoked, event.TokenRevoked{Number: number})
	if a.Delay(nil) == 0 {
		t.Error("its response goes on")
	}
	if w.Account(0).Delay(nil) != 0 || w.Account(event.ByOperator).Delay(nil) != 0 {
		t.Error("a response without a token waits")
	}
}
