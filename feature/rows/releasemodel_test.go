package rows_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/feature/rows/trial"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection/schema"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

// unit is the latest name of the model's event type, and the factor between its amounts and those of the first version.
type unit struct {
	name  string
	scale int
}

// releaseModel drives a state machine through releases that rename a type and change its unit. Whatever happens meanwhile,
// a total must equal the sum of the payments that are not erased, in the active unit.
type releaseModel struct {
	t              *rapid.T
	l              *Ledger
	m              *Node
	active, staged unit
	payments       []uint64 // positions of the payments that are not erased; each is worth 1 in the first unit
}

var modelTotals = [][2]string{
	{"plain", `{"key":"event.type","init":{"sum":0},"when":{"*":"{'sum': state.sum + event.data.amount}"}}`},
	{"prepared", `{"match":{"types":["Paid","PaidX"]},"key":"'Paid'","init":{"sum":0},"when":{"*":"{'sum': state.sum + event.data.amount}"},"guards":{"PaidX":[{"rule":"true"}]}}`},
	{"guarded", `{"key":"'Paid'","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"},"guards":{"Paid":[{"rule":"true"}]}}`},
}

func (r *releaseModel) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("%v", err)
	}
}

func (r *releaseModel) commit(c event.Command, err error) event.Outcome {
	r.t.Helper()
	r.must(err)
	o := Decided(r.t, r.m, r.l.Add(c))
	if !o.OK() {
		r.t.Fatalf("outcome of %s = %+v, want success", c.Append.Events[0].Type, o)
	}
	return o
}

func (r *releaseModel) pay() {
	stream := rapid.SampledFrom([]string{"a-1", "a-2"}).Draw(r.t, "stream")
	a := Amount(stream, r.active.name, fmt.Sprintf(`%d,"note":"%0200d"`, r.active.scale, 0))
	r.payments = append(r.payments, r.commit(Stamped(r.t, r.m, a), nil).First)
}

func (r *releaseModel) stage() {
	base, err := trial.NewSandbox(r.m.Machine)
	r.must(err)
	draft, err := trial.NewDraft(base, &api.Release{})
	r.must(err)
	r.staged = r.active
	for range rapid.IntRange(1, 3).Draw(r.t, "schemas") {
		typ, body := r.staged.name, `{"schema":{}}`
		number := draft.Catalog().Coming().Newest(typ) + 1
		switch kind := rapid.IntRange(0, 3).Draw(r.t, "kind"); {
		case kind == 0:
			r.staged.name += "X"
			body = fmt.Sprintf(`{"schema":{},"renamed":%q,"upcast":"data","examples":[{"old":{},"new":{}}]}`, r.staged.name)
		case kind > 1 || number > 1:
			r.staged.scale *= 2
			body = `{"schema":{},"upcast":"{'amount': data.amount * 2, 'note': data.note}",
				"examples":[{"old":{"amount":1,"note":""},"new":{"amount":2,"note":""}}]}`
		}
		registration, err := schema.Parse(typ, number, []byte(body))
		r.must(err)
		r.must(rows.PrepareSchema(draft, registration))
		r.must(draft.AddSchema(registration))
	}
	r.commit(draft.Command())
}

// advance performs one step of the leader's activator.
func (r *releaseModel) advance() {
	c := r.m.Catalog()
	pending, lacking, _ := c.Pending()
	switch {
	case len(lacking) > 0:
		r.commit(rows.RedefineCommand(r.m.Machine, c.Newest(lacking[0])))
	case pending != nil:
		r.commit(rows.SchemaLiveCommand(pending, r.m.Position(), nil, nil))
		r.active = r.staged
	default:
		for _, g := range c.Generations() {
			if g.Live == 0 {
				r.commit(rows.LiveCommand(g, r.m.Position()))
			}
		}
		for _, g := range c.Erasing() {
			r.commit(rows.EraseCommand(context.Background(), r.m.Machine, c, g))
		}
	}
}

func (r *releaseModel) expectTotals(m *Node) {
	r.t.Helper()
	for _, total := range modelTotals {
		ExpectState(r.t, m, total[0], "Paid", rows.Moment{}, fmt.Sprintf(`{"sum":%d}`, len(r.payments)*r.active.scale))
	}
}

func (r *releaseModel) step() {
	staged := r.m.Catalog().Staged()
	switch step := rapid.IntRange(0, 9).Draw(r.t, "step"); {
	case step == 0 || step == 1:
		AnyDeletion(r.t, r.l, r.m, "a-1", "a-2")
		PermitDeletionWipes(r.t, r.l, r.m, func() {})
	case step == 2 && len(r.payments) > 1:
		i := rapid.IntRange(1, len(r.payments)-1).Draw(r.t, "erased")
		r.commit(Erasing(r.t, r.m, r.payments[i]), nil)
		r.payments = slices.Delete(r.payments, i, i+1)
	case step <= 4:
		r.pay()
	case step == 5 && staged != nil:
		r.commit(rows.AbandonCommand(staged.ID, "test"))
	case step <= 7 && staged == nil:
		r.stage()
	default:
		r.advance()
	}
}

func TestRelease_TotalsFollowTheModel(t *testing.T) {
	sample.Long(t)
	sample.Checks(t, 25)
	rapid.Check(t, func(t *rapid.T) {
		r := &releaseModel{t: t, l: NewLedger(t), m: OpenMachine(t, vfs.NewMem(), nil), active: unit{"Paid", 1}}
		defer func() { _ = r.m.Close() }()
		Outcomes(t, r.m, r.l.Logs)
		for _, total := range modelTotals {
			Define(t, r.l, r.m, total[0], total[1])
		}
		r.pay()
		for range rapid.IntRange(15, 30).Draw(t, "steps") {
			r.step()
			r.expectTotals(r.m)
		}
		for !r.m.Catalog().Complete() {
			r.advance()
		}
		r.expectTotals(r.m)

		// Replicas that crash, rebuild their state and exchange snapshots must reach the same totals.
		var replicas [2]*Replica
		for i := range replicas {
			replicas[i] = &Replica{Logs: r.l.Logs, Fs: crashfs.New()}
			replicas[i].Open(t)
			defer func() { _ = replicas[i].M.Close() }()
		}
		for i, replica := range replicas {
			for replica.Behind() {
				replica.AnyStep(t, replicas[1-i])
			}
			r.expectTotals(replica.M)
		}
	})
}

// A deletion between the check of a definition and its commit must not drop an event from a total unnoticed. Later
// cluster versions keep the event instead, as TestRetained_RaceWithWiping shows.
func TestKeepDeleted_ConcurrentDeletion(t *testing.T) {
	for stream, want := range map[string]event.OutcomeCode{"a-1": event.NotNow, "other-1": event.Accepted} {
		l, m := NewLedgerAt(t, event.ClusterVersionReleases), OpenMachine(t, vfs.NewMem(), nil)
		defer func() { _ = m.Close() }()
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "total", `{"match":{"category":"a"},"key":"'old'"}`)
		Decided(t, m, l.Add(Appended(Amount(stream, "Paid", "1"))))
		body, err := rows.Definition(m.Machine, "total", []byte(`{"match":{"category":"a"},"key":"'new'"}`))
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := rows.KeepDeleted(t.Context(), m.Machine, &body, false /* mayDrop */); !ok || err != nil {
			t.Fatalf("KeepDeleted before any deletion = %t, %v; want true", ok, err)
		}
		Deleted(t, l, m, removal.DeleteTarget{Stream: stream})
		if got := Decided(t, m, l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionDefined, body))); got.Code != want {
			t.Errorf("outcome after deleting %s = %+v, want %v", stream, got, want)
		}
	}
}
