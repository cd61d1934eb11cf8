package backup

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/internal/testutil/sample"
)

// shopDefinitions has two per-stream projections, one of which validates appends, and a total across streams.
var shopDefinitions = map[string]string{
	"account": `{"match":{"category":"account"},"init":{"balance":0},"when":{"Paid":"{'balance': state.balance + event.data.amount}","Spent":"{'balance': state.balance - event.data.amount}"},
		"guards":{"Spent":[{"rule":"state.balance >= event.data.amount"}]}}`,
	"session": `{"match":{"category":"session"},"init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`,
	"total":   `{"match":{"types":["Paid"]},"key":"event.stream.split('-')[0]","init":{"sum":0,"n":0},"when":{"Paid":"{'sum': state.sum + event.data.amount, 'n': state.n + 1}"}}`,
}

var streams = []string{"account-1", "account-2", "session-1", "session-2", "session-3"}

// shop is a node on which streams are created and deleted. It records all rows after each append.
type shop struct {
	*source
	t       *testing.T
	seed    uint64
	random  *rand.Rand
	entries int
	then    map[uint64]map[string]string // the rows at each position
	changed uint64                       // position of the last definition
}

func (s *shop) do(commands ...event.Command) event.Outcome {
	s.t.Helper()
	var last event.Outcome
	for _, c := range commands {
		s.entries++
		c.Seed = [16]byte{byte(s.entries), byte(s.entries >> 8), 9}
		last = s.apply(s.t, entryTime(s.entries), c)[0]
		s.then[s.last()] = rowsOf(s.t, s.source, rows.Moment{})
	}
	return last
}

// own returns c, and fails the test if err is not nil.
func (s *shop) own(c event.Command, err error) event.Command {
	s.t.Helper()
	must(s.t, err)
	return c
}

func (s *shop) define(name, definition string) {
	s.t.Helper()
	if o := s.do(s.own(rows.DefineCommand(s.machine, name, []byte(definition)))); !o.OK() {
		s.t.Fatalf("define %s: %+v", name, o)
	}
	_, g := s.machine.Catalog().Find(name)
	if g == nil {
		return // the definition is unchanged
	}
	if o := s.do(s.own(rows.LiveCommand(g, s.last()))); !o.OK() {
		s.t.Fatalf("put %s in force: %+v", name, o)
	}
	s.changed = s.last()
}

func (s *shop) pay(stream string) {
	c := event.Command{Kind: event.KindAppend}
	c.Append.Events = []event.Event{{
		Stream: stream, Type: []string{"Paid", "Paid", "Spent"}[s.random.IntN(3)], ID: event.NewID(), Data: fmt.Appendf(nil, `{"amount":%d,"text":"%0300d"}`, 1+s.random.IntN(9), 0),
	}}
	s.do(c)
}

func (s *shop) delete(stream string) {
	s.t.Helper()
	v := s.machine.View(0)
	version, err := v.Version(stream)
	v.Close()
	must(s.t, err)
	target := removal.DeleteTarget{Stream: stream}
	if version > 1 && s.random.IntN(2) == 0 {
		target.BeforeVersion = 2 + s.random.Uint64N(version-1)
	}
	plan, err := removal.PlanDeletion(s.t.Context(), s.machine, target)
	must(s.t, err)
	commands, err := plan.Commands(event.History{Log: s.machine.LogID()}, "", "")
	must(s.t, err)
	s.do(commands...)
}

// release permits the physical removal of the deleted payloads that no projection needs.
func (s *shop) release() {
	s.t.Helper()
	found, err := removal.FindPermitCandidates(s.t.Context(), s.machine, 0, s.last(), time.Hour)
	must(s.t, err)
	if len(found.Positions) == 0 {
		return
	}
	extracts, err := found.ExtractCommands()
	must(s.t, err)
	s.do(append(extracts, s.own(found.PermitCommand()))...)
}

func (s *shop) erase() {
	s.t.Helper()
	target := removal.EraseTarget{}
	for p := uint64(1); p <= s.last(); p++ {
		if s.random.IntN(9) == 0 {
			target.Positions = append(target.Positions, p)
		}
	}
	v := s.machine.View(0).WithDeleted()
	target.Positions = slices.DeleteFunc(target.Positions, func(p uint64) bool { e, err := v.Event(p); return err != nil || event.IsSystem(e.Stream) })
	v.Close()
	plan, err := removal.NewPlanner(s.machine, rows.NewReader(s.machine)).PlanErasure(s.t.Context(), target)
	must(s.t, err)
	if len(plan.Positions) > 0 {
		s.do(s.own(event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
			Erasure: event.NewID(), Reason: "test", Positions: plan.Positions, Projections: plan.Projections, Through: plan.AsOfPosition, History: event.History{Log: s.machine.LogID()},
		})))
	}
}

// rowsOf returns all rows as of a moment, by projection and key.
func rowsOf(t *testing.T, s *source, at rows.Moment) map[string]string {
	t.Helper()
	found := map[string]string{}
	for name := range shopDefinitions {
		page, err := rows.NewReader(s.machine).Rows(t.Context(), name, rows.Query{Limit: 100, Bytes: 1 << 20, At: at}, s.last())
		if errors.Is(err, rows.ErrNoProjection) || errors.As(err, new(*rows.BuildingError)) {
			continue
		}
		must(t, err)
		for _, r := range page.Rows {
			found[name+" "+r.Key] = string(r.Row.State)
		}
	}
	return found
}

// A point-in-time restore has the rows that the cluster reports for that point, despite later deletions, erasures and
// definitions. It reports when this is impossible because a changed projection needs removed payloads. Later deletions are undone
// if their payloads still exist.
func TestRestore_RowsAtRestorePoint(t *testing.T) {
	sample.Long(t)
	counts := map[string]int{}
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 1))
		erases := seed%2 == 0 // the other seeds change definitions instead, after which the cluster cannot report earlier rows
		s := &shop{source: newSourceAt(t, testLogID, event.ClusterVersionNewest), t: t, seed: seed, random: random, then: map[uint64]map[string]string{}}
		for _, name := range slices.Sorted(maps.Keys(shopDefinitions)) {
			s.define(name, shopDefinitions[name])
		}
		begin := s.last()
		for range 40 {
			switch stream := streams[random.IntN(len(streams))]; random.IntN(12) {
			default:
				s.pay(stream)
			case 0, 1:
				s.delete(stream)
			case 2:
				s.release()
			case 3:
				if !erases {
					s.define("total", strings.Replace(shopDefinitions["total"], `"n":0}`, fmt.Sprintf(`"n":%d}`, random.IntN(2)), 1))
				}
			}
		}
		if erases {
			s.erase()
		}
		mem := vfs.NewMem()
		_, err := runBackup(mem, s.source)
		must(t, err)
		for range 3 {
			at := begin + 1 + random.Uint64N(s.last()-begin)
			s.compare(mem, at, erases, counts)
		}
	}
	t.Log(counts)
	for _, what := range []string{"the same", "undone", "refused", "without"} {
		if counts[what] == 0 {
			t.Errorf("nothing was %s", what)
		}
	}
}

func (s *shop) compare(mem vfs.FS, at uint64, erases bool, counts map[string]int) {
	s.t.Helper()
	data := fmt.Sprintf("/srv/%d-%d", at, counts["restored"])
	counts["restored"]++
	r, err := restoreTo(mem, data, RestoreOptions{Position: at})
	if uncovered := new(UncoveredError); errors.As(err, &uncovered) {
		if at >= s.changed || uncovered.Projection != "total" {
			s.t.Fatalf("seed %d, restored up to %d, and the last definition is at %d: %v", s.seed, at, s.changed, err)
		}
		counts["refused"]++
		r, err = restoreTo(mem, data, RestoreOptions{Position: at, WithoutLost: true})
		must(s.t, err)
		if r.Lost == 0 {
			s.t.Errorf("seed %d, restored up to %d: nothing is lost", s.seed, at)
		}
		return
	}
	must(s.t, err)
	must(s.t, checkDir(mem, data))
	restored, err := openData(mem, data)
	must(s.t, err)
	defer func() { must(s.t, restored.close()) }()
	got, now := rowsOf(s.t, restored, rows.Moment{}), rowsOf(s.t, s.source, rows.Moment{Position: r.Position})
	for key, was := range s.then[r.Position] {
		want, there := now[key]
		if !erases {
			want = was
		}
		switch state, has := got[key]; {
		case there && state != want:
			s.t.Fatalf("seed %d, restored up to %d: %s is %q, and was %q", s.seed, r.Position, key, state, want)
		case there:
			counts["the same"]++
		case !has:
			counts["without"]++
		case !erases && state != was:
			s.t.Fatalf("seed %d, restored up to %d: %s, whose deletion is undone, is %s, and was %s", s.seed, r.Position, key, state, was)
		default:
			counts["undone"]++
		}
	}
	for _, stream := range streams { // reads and append conditions agree on the version, even after a partial deletion
		v := restored.machine.View(0)
		version, err := v.Version(stream)
		v.Close()
		must(s.t, err)
		seen := event.Command{Kind: event.KindAppend}
		seen.Append.Events = []event.Event{{Stream: stream, Type: "Seen", ID: event.NewID(), Data: []byte("1")}}
		seen.Append.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: stream, Version: version}}
		if o := restored.apply(s.t, testNow(), seen)[0]; !o.OK() {
			s.t.Fatalf("seed %d, restored up to %d: an append to %s at version %d: %+v", s.seed, r.Position, stream, version, o)
		}
	}
	for key, state := range got {
		if _, was := s.then[r.Position][key]; !was {
			s.t.Fatalf("seed %d, restored up to %d: %s is %s, and did not exist", s.seed, r.Position, key, state)
		}
	}
}
