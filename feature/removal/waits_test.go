package removal_test

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/internal/space"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

const orderTotal = `{"match":{"category":"order"},"key":"'all'","init":{"n":0},"when":{"Placed":"{'n': state.n + event.data.amount}"}}`

// shop is a machine with a total of orders, two orders and an event of a user.
type shop struct {
	*Node
	t           *testing.T
	l           *Ledger
	order, user uint64 // positions; order is that of the event in order-1
}

func newShop(t *testing.T, edit func(*fsm.Options)) *shop {
	s := &shop{Node: OpenMachine(t, vfs.NewMem(), edit), t: t, l: NewLedger(t)}
	t.Cleanup(func() { _ = s.Close() })
	Outcomes(t, s.Node, s.l.Logs)
	Define(t, s.l, s.Node, "total", orderTotal)
	s.order = s.commit(Appended(Amount("order-1", "Placed", "2")))
	s.commit(Appended(Amount("order-2", "Placed", "3")))
	s.user = s.commit(Appended(Amount("user-1", "Joined", "1")))
	return s
}

func (s *shop) commit(c event.Command) uint64 { return Decided(s.t, s.Node, s.l.Add(c)).First }

// begin starts a build that nothing activates, and returns its position.
func (s *shop) begin(name, definition string) uint64 {
	c, err := rows.DefineCommand(s.Machine, name, []byte(definition))
	if err != nil {
		s.t.Fatal(err)
	}
	return s.commit(c)
}

// block starts a build that an event without a key keeps from going live.
func (s *shop) block(name, category string) uint64 {
	position := s.begin(name, `{"match":{"category":"`+category+`"},"key":"event.data.email","when":{"*":"{'n': 1}"},"guards":{"*":[{"rule":"true"}]}}`)
	eventually.True(s.t, "the build", func() bool { return s.Folds().Folded(position).Position >= position })
	return position
}

// stageSchema registers a schema with an upcast that nothing activates.
func (s *shop) stageSchema(typ string) {
	PutSchema(s.t, s.l, s.Node, typ, 1, FirstSchema)
	Register(s.t, s.l, s.Node, typ, 2, SecondSchema)
	if pending, _, _ := s.Catalog().Pending(); pending == nil {
		s.t.Fatal("no schema is pending")
	}
}

// A deletion waits only for the projections that have applied its events, and names the cause.
func TestDelete_ReasonsToWait(t *testing.T) {
	type reasons = map[string]string
	for name, prepare := range map[string]func(*shop) reasons{
		"nothing":                  func(*shop) reasons { return nil },
		"an unrelated build":       func(s *shop) reasons { s.begin("users", `{"match":{"category":"user"},"key":"'all'"}`); return nil },
		"an unrelated blocked one": func(s *shop) reasons { s.block("users", "user"); return nil },
		"an unrelated schema":      func(s *shop) reasons { s.stageSchema("Joined"); return nil },
		"an unrelated erasure": func(s *shop) reasons {
			Define(s.t, s.l, s.Node, "users", `{"match":{"category":"user"},"key":"'all'"}`)
			s.commit(Erasing(s.t, s.Node, s.user))
			return nil
		},
		"a build": func(s *shop) reasons {
			position := s.begin("other", orderTotal)
			return reasons{"other": fmt.Sprint("is being built for its definition at position ", position)}
		},
		"a blocked build": func(s *shop) reasons {
			position := s.block("other", "order")
			return reasons{"other": fmt.Sprintf("cannot activate its definition at position %d, because the event at position %d has no key", position, s.order)}
		},
		"a schema": func(s *shop) reasons {
			s.stageSchema("Placed")
			pending, _, _ := s.Catalog().Pending()
			return reasons{"total": fmt.Sprintf("waits for %s, which is not active yet", pending)}
		},
		"an erasure": func(s *shop) reasons {
			position := s.commit(Erasing(s.t, s.Node, s.order+1))
			return reasons{"total": fmt.Sprint("is being recomputed for the erasure at position ", position)}
		},
		"whole events": func(s *shop) reasons {
			Define(s.t, s.l, s.Node, "other", `{"match":{"category":"order"},"key":"'all'"}`)
			return reasons{"other": fmt.Sprint("reads the whole data or metadata of the event at position ", s.order)}
		},
		"a failing upcast": func(s *shop) reasons {
			PutSchema(s.t, s.l, s.Node, "Placed", 1, `{"schema":{}}`)
			PutSchema(s.t, s.l, s.Node, "Placed", 2, `{"schema":{},"upcast":"{'amount': 6 / (data.amount - 2)}","examples":[{"old":{"amount":4},"new":{"amount":3}}]}`)
			return reasons{"total": fmt.Sprintf("cannot convert the event at position %d to its schema version", s.order)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, nil)
			want := prepare(s)
			Deleted(t, s.l, s.Node, removal.DeleteTarget{Stream: "order-1"})
			found, err := removal.FindPermitCandidates(t.Context(), s.Machine, 0, s.Position(), time.Hour)
			if err != nil || !maps.Equal(found.Reasons, want) || (len(found.Positions) == 1) != (want == nil) {
				t.Errorf("got the reasons %q and permits for %v (%v), want the reasons %q", found.Reasons, found.Positions, err, want)
			}
		})
	}

	s := newShop(t, nil)
	Deleted(t, s.l, s.Node, removal.DeleteTarget{Stream: "order-1"})
	found, err := removal.FindPermitCandidatesWithin(t.Context(), s.Machine, 0, s.Position(), time.Hour, 1)
	if got := found.Reasons["total"]; err != nil || !strings.HasPrefix(got, "reads more than") {
		t.Errorf("reason for a deletion with too many extracts = %q (%v), want their size", got, err)
	}
}

// The purge of deleted rows waits only for the builds that may have such a row.
func TestDelete_RowHistoryWaitsForMatchingBuilds(t *testing.T) {
	for category, wantDone := range map[string]bool{"user": true, "order": false} {
		s := newShop(t, func(o *fsm.Options) {
			o.Room = func() space.Room { return space.Room{Free: 75, Reserve: 100} } // pauses large builds
		})
		for i := range 200 {
			s.commit(Appended(One(fmt.Sprint(category, "-large", i), "Stored", func(e *event.Event) { e.Data = fmt.Appendf(nil, `{"text":"%050000d"}`, 0) })))
		}
		s.begin("rows", `{"match":{"category":"`+category+`"}}`)
		Deleted(t, s.l, s.Node, removal.DeleteTarget{Stream: "order-1"})
		if !PermitDeletionWipes(t, s.l, s.Node, func() {}) {
			t.Fatal("the deletion has no wipe permit")
		}
		if done, err := s.Storage().DropDeletedRowHistory(t.Context(), s.Position(), fsm.AllRows); done != wantDone || err != nil {
			t.Errorf("beside a paused build of the category %s, done = %v (%v), want %v", category, done, err, wantDone)
		}
	}
}

// In a projection keyed by stream, an event that cannot be split stops its row, so that the failure leaves with the stream.
// Rules from earlier cluster versions keep their results.
func TestDelete_RemovesFailureOfParts(t *testing.T) {
	for version, want := range map[uint32]string{event.ClusterVersionStreamFailures: "order-1", event.ClusterVersionStreamFailures - 1: ""} {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, version)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "lines", `{"match":{"category":"order"},"parts":{"Placed":"event.data.amount"},"when":{"Placed":"{'n': part}"}}`)
		failures := func() []api.FailedRow {
			g := m.Catalog().Newest("lines")
			if err := m.Folds().WaitFolded(t.Context(), g, m.Position()); err != nil {
				t.Fatal(err)
			}
			all, _, _, err := rows.Failures(m.Machine, g, 10)
			if err != nil {
				t.Fatal(err)
			}
			return all
		}
		Decided(t, m, l.Add(Appended(Amount("order-1", "Placed", "2"))))
		if got := failures(); len(got) != 1 || got[0].Key != want {
			t.Fatalf("cluster version %d: failures = %+v, want one with the key %q", version, got, want)
		}
		Deleted(t, l, m, removal.DeleteTarget{Stream: "order-1"})
		if got := failures(); want != "" && len(got) > 0 {
			t.Errorf("failures after the deletion = %+v, want none", got)
		}
	}
}

// Dry runs name the fields that outlive the events.
func TestDryRun_NamesRetainedFields(t *testing.T) {
	s := newShop(t, nil)
	Define(t, s.l, s.Node, "countries", `{"match":{"category":"order"},"key":"event.data.?customer.?country.orValue('none')",
		"when":{"Placed":"{'by': event.meta.?user.orValue(0)}","Shipped":"{'to': event.data.address}"},"guards":{"Shipped":[{"rule":"has(event.data.box)"}]}}`)
	Define(t, s.l, s.Node, "orders", `{"match":{"category":"order"}}`)
	Define(t, s.l, s.Node, "users", `{"match":{"category":"acme.user"},"key":"'all'"}`)
	countries := api.RetainedFields{Projection: "countries", Fields: []string{"data.customer", "meta.user"}}
	total := api.RetainedFields{Projection: "total", Fields: []string{"data.amount"}}

	s.commit(Appended(Amount("order-1", "Placed", `2,"customer":{"country":"NO"}`)))
	for beforeVersion, want := range map[uint64][]api.RetainedFields{0: {countries, total}, 2: {countries, {Projection: "orders", WholeEvents: true}, total}} {
		plan, err := removal.PlanDeletion(t.Context(), s.Machine, removal.DeleteTarget{Stream: "order-1", BeforeVersion: beforeVersion})
		if err == nil {
			err = removal.DescribeDeletion(t.Context(), s.Machine, &plan)
		}
		if err != nil || !reflect.DeepEqual(plan.Retained, want) {
			t.Errorf("a deletion before version %d retains %+v (%v), want %+v", beforeVersion, plan.Retained, err, want)
		}
	}

	countries.Fields = []string{"data.address", "data.customer", "meta.user"}
	for category, want := range map[string][]api.RetainedFields{
		"order": {countries, total}, "session": nil, "*.order-*": nil, "*.user-*": {{Projection: "users", WholeEvents: true}},
	} {
		if got := removal.RetainedByExpiry(s.Catalog(), category); !reflect.DeepEqual(got, want) {
			t.Errorf("the expiry of %s retains %+v, want %+v", category, got, want)
		}
	}
}

// An overdue deletion or erasure is reported with its reason, and counts in the age metric.
func TestOverdue(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Parts().Eraser.Close()
	eraser := w.Parts().Eraser.ByHand()
	expect := func(deadline time.Duration, want string) {
		t.Helper()
		eraser.SetWipeDeadline(deadline)
		err := eraser.Overdue(context.Background())
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Fatalf("with a deadline of %s, the report is %v, want %q", deadline, err, want)
		}
	}
	finish := func() {
		t.Helper()
		if eraser.DeletedDataAge() == 0 {
			t.Fatal("the age is 0 although removed data is on the disk")
		}
		eventually.True(t, "the removal", func() bool {
			_ = eraser.Step(t.Context()) // the test checks the progress
			return eraser.DeletedDataAge() == 0 && eraser.Overdue(t.Context()) == nil
		})
	}
	expect(time.Nanosecond, "")

	w.Define("all", `{"match":{"category":"call"},"key":"'all'"}`)
	w.Ask(t, "POST", "/v1/streams/call-1/events", `{"type":"Ended","data":{}}`, nil)
	w.Delete("call-1")
	expect(time.Hour, "")
	expect(time.Nanosecond, "projection all reads the whole data")
	if first, later := eraser.OverdueAfter(t.Context(), time.Minute); first != nil || later == nil {
		t.Errorf("the task returns %v at first and %v a minute later, want a failure only then", first, later)
	}
	w.Ask(t, "DELETE", "/v1/projections/all", "", nil)
	expect(time.Nanosecond, "the leader has not permitted")
	finish()

	w.Name("Secretia", "customer:9", 3)
	erasure := w.Erase("customer:9")
	expect(time.Hour, "")
	expect(time.Nanosecond, "erasure "+erasure.ID+" is incomplete")
	finish()
}

// The archive of another log needs an operator at once, whereas no operator can lift a retention lock.
func TestOverdue_Archives(t *testing.T) {
	now := time.Now()
	locked := now.Add(time.Hour)
	for name, test := range map[string]struct {
		archive           api.ErasureArchive
		want              string
		wantNeedsOperator bool
	}{
		"an outage":          {api.ErasureArchive{Reason: "no route"}, "no route", false},
		"a lock":             {api.ErasureArchive{Reason: "locked", KeptUntil: locked}, "", false},
		"another log":        {api.ErasureArchive{Gone: true, Earlier: &[]api.ErasureEarlier{{Reason: "adopt it"}}}, "adopt it", true},
		"another log's lock": {api.ErasureArchive{Gone: true, Earlier: &[]api.ErasureEarlier{{Reason: "locked", KeptUntil: locked}}}, "", false},
	} {
		got, needsOperator := removal.ErasureWait(api.ErasureNode{Phase: "archive", Archive: &test.archive}, now)
		if !strings.HasSuffix(got, test.want) || (got == "") != (test.want == "") || needsOperator != test.wantNeedsOperator {
			t.Errorf("%s: reason %q, needs an operator: %v; want %q and %v", name, got, needsOperator, test.want, test.wantNeedsOperator)
		}
	}
}

// A reduction yields to erasures only for a limited time, and counts in the age metric meanwhile.
func TestExtractReducer_PostponedByErasures(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Parts().Eraser.Close()
	eraser := w.Parts().Eraser.ByHand()
	truncateCalls(t, w)
	permitDeletions(t, w, eraser)
	w.Ask(t, "DELETE", "/v1/projections/minutes", "", nil)
	w.Name("Secretia", "customer:9", 3)
	erasure := w.Erase("customer:9") // stays incomplete, because the test runs no sweep

	eventually.True(t, "the postponement", func() bool { return eraser.Reduce(t.Context()) == nil && eraser.ReductionDueTime().Load() > 0 })
	if w.Machine().Erasures().NewestPosition() != erasure.Position {
		t.Fatal("extracts were reduced before the erasure was complete")
	}
	eraser.ReductionDueTime().Add(-int64(2 * time.Hour))
	if age, err := eraser.DeletedDataAge(), eraser.Overdue(t.Context()); age < 7200 || err == nil {
		t.Errorf("after two hours, the age is %v seconds and the report is %v; want both to show the reduction", age, err)
	}
	eventually.True(t, "the reduction", func() bool {
		return eraser.Reduce(t.Context()) == nil && w.Machine().Erasures().NewestPosition() > erasure.Position
	})
}
