package fsm_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/feature/rows/trial"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

var replayStreams = []string{"a-1", "a-2", "a-10", "b-1"}

func oneOf[T any](rng *rand.Rand, all ...T) T { return all[rng.IntN(len(all))] }

// anyDefinition combines every kind of rule. Some fail for some events.
func anyDefinition(rng *rand.Rand) string {
	keys := []string{"event.stream", "event.stream", "event.type", "event.data.of", "'all'", "event.meta.?user.orValue(null)"}
	members := []string{
		"'sum': state.sum + event.data.amount", "'third': state.n / 3", "'at': event.time", "'kind': string(type(state.?at.orValue(0)) == string)",
		"'of': event.data.?of.orValue(null)", "'by': {event.type: state.n}", "'meta': event.meta", "'tags': event.tags", "'id': event.id",
		"'fields': size(event.data)", "'has': has(event.data.text)", "'length': size(event.data.?text.orValue(''))",
		"'last': [event.version, event.time - event.time]", "'copy': [event]", "'text': event.data.?text.orValue('')",
	}
	d := map[string]any{"init": map[string]int{"n": 0, "sum": 0}}
	if rng.IntN(3) == 0 {
		d["parts"] = map[string]string{oneOf(rng, "*", "Deposited"): oneOf(rng, "event.data.lines", "event.data.lines.map(l, {'of': l.of, 'amount': l.amount * 2, 'e': event})")}
		keys = append(keys, "part.of", "part.of", "part.of")
		members = append(members, "'share': 12 / part.amount", "'part': [part]", "'parts': state.?parts.orValue(0) + part.amount",
			"'slow': event.data.lines.all(a, event.data.lines.all(b, true))") // exceeds its share of steps if there are many lines
	}
	rule := func() string {
		rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		patch := "{'n': state.n + 1, " + strings.Join(members[:1+rng.IntN(3)], ", ") + "}"
		return oneOf(rng, patch, patch, "event.position % 3 == 0 ? null : "+patch)
	}
	d["key"] = oneOf(rng, keys...)
	d["when"] = map[string]string{"Deposited": rule(), oneOf(rng, "*", "Paid"): rule()}
	d["match"] = oneOf(rng, map[string]any{}, map[string]any{"category": "a"}, map[string]any{"tags": []string{"t"}})
	if rng.IntN(3) == 0 {
		d["ends"] = map[string]string{oneOf(rng, "*", "Closed"): oneOf(rng, "true", "state.n > 2", "event.data.amount > 2", "type(state.?at.orValue(0)) == string")}
	}
	if rng.IntN(2) == 0 {
		d["indexes"] = map[string][]string{"n": {"n"}, "other": {"nocase(of)", "time(at)"}}
	}
	if rng.IntN(4) == 0 {
		d["guards"] = map[string]any{"Closed": []any{map[string]string{"rule": "state.n >= 0"}}}
	}
	text, _ := json.Marshal(d)
	return string(text)
}

func anyReplayedAppend(rng *rand.Rand) (a event.Append) {
	count := oneOf(rng, 1, 2, 3, 5, 8, 13, 21, 300)
	for range count {
		of, amount := oneOf(rng, `"x"`, `"y"`, `"Xé\n"`, `"x\u0000"`), oneOf(rng, "1", "2.50", "3", "1e2")
		lines := Line("x", 1) + "," + Line(oneOf(rng, "x", "y"), 2)
		extra := oneOf(rng, "", `,"text":"t"`, `,"t\u0065xt":"escaped name"`)
		if count < 100 { // long appends let rows reach a snapshot
			switch rng.IntN(40) {
			case 0:
				of = oneOf(rng, "null", "7")
			case 1:
				amount = `"many"`
			case 2, 3:
				lines = oneOf(rng, "", lines+","+Line("x", 0), `{"amount":1},`+lines)
			case 5:
				lines += strings.Repeat(","+Line("y", 1), oneOf(rng, 10, 150))
			case 4:
				extra = `,"text":"` + strings.Repeat("t", oneOf(rng, 40_000, 70_000)) + `"`
			}
		}
		e := event.Event{
			Stream: oneOf(rng, replayStreams...), Type: oneOf(rng, "Deposited", "Deposited", "Deposited", "Paid", "Closed"),
			Data: fmt.Appendf(nil, `{"of":%s,"lines":[%s],"amount":%s%s}`, of, lines, amount, extra),
			Meta: oneOf(rng, nil, []byte(`{"user":"u"}`)), Tags: oneOf(rng, nil, []string{"t"}),
		}
		if e.Type == "Closed" && count < 100 && rng.IntN(6) == 0 {
			e.ContentType = "image/png"
		}
		a.Events = append(a.Events, e)
	}
	return a
}

// anyLimits are small enough that a short log needs several chunks, windows, runs and files.
func anyLimits(rng *rand.Rand) fold.ReplayLimits {
	return fold.ReplayLimits{
		Workers: 1 + rng.IntN(3), ChunkPositions: oneOf[uint64](rng, 3, 50, 0), FirstWindow: oneOf[uint64](rng, 10, 0),
		WindowBytes: oneOf[int64](rng, 8<<10, 0), MemoryBytes: oneOf[int64](rng, 1<<10, 8<<10, 0),
	}
}

// anyReplayHistory returns a machine with random events, projections, schemas and removals.
func anyReplayHistory(t *rapid.T, rng *rand.Rand, wipes bool) (*Node, *Ledger) {
	l, m := NewLedger(t), OpenMachine(t, vfs.NewMem(), nil)
	t.Cleanup(func() { _ = m.Close() })
	Outcomes(t, m, l.Logs)
	define := func(name string) {
		c, err := rows.DefineCommand(m.Machine, name, []byte(anyDefinition(rng)))
		if err != nil {
			t.Fatal(err)
		}
		if Decided(t, m, l.Add(c)).Code == event.Accepted && rng.IntN(3) > 0 {
			Decided(t, m, l.Add(Enforced(t, m, name))) // is rejected if guards lack a key
		}
	}
	var appended []uint64
	for step := range 24 {
		switch action := rng.IntN(10); {
		case step == 4 && action < 5: // the upcast fails for some of the earlier events
			PutSchema(t, l, m, "Paid", 1, `{"schema":{"type":"object"}}`)
			PutSchema(t, l, m, "Paid", 2, `{"schema":{"type":"object"},"upcast":"{'of': data.of, 'lines': data.lines, 'amount': 6 / (data.amount - 3)}",
				"examples":[{"old":{"of":"x","lines":[],"amount":4},"new":{"of":"x","lines":[],"amount":6}}]}`)
		case step > 4 && action < 2:
			define(oneOf(rng, "p", "q", "r"))
		case action == 2:
			AnyDeletion(t, l, m, replayStreams...)
		case action == 3 && len(appended) > 0:
			Decided(t, m, l.Add(Erasing(t, m, appended[0])))
			appended = appended[1:]
		case action == 4 && wipes:
			PermitDeletionWipes(t, l, m, func() {})
		default:
			if o := Decided(t, m, l.Add(Appended(anyReplayedAppend(rng)))); o.OK() {
				appended = append(appended, o.First)
			}
		}
	}
	define("last")
	return m, l
}

// records is a fold.Source in memory.
type records map[string][]byte

func (r records) Row(key []byte) ([]byte, uint64, error) { return r[string(key)], 0, nil }

// referenceRecords applies one event at a time with the code of Apply.
func referenceRecords(t Failer, m *Node, g *projection.Generation, through uint64) records {
	v := m.View(0)
	defer v.Close()
	resolver := v.Resolver()
	all := records{string(fold.KeysOf(g).Births()): {}}
	must := func(err error) {
		if err != nil {
			t.Fatalf("reference: %v", err)
		}
	}
	for position := uint64(1); position <= through; position++ {
		stored, err := m.RawLog().ReadStored(position)
		must(err)
		step := fold.NewAppend(m.Catalog(), all)
		if event.IsDeletion(&stored) {
			body, err := event.DecodeDeletion(&stored)
			must(err)
			must(step.EndRows(g, body, position))
		}
		e, err := resolver.Resolve(g, &stored)
		must(err)
		if e != nil {
			must(step.FoldAccepted(g, e))
		}
		pairs, err := fold.BoundUnkeyed(g, step.Changes.Pairs, all)
		must(err)
		for _, p := range pairs {
			all[string(p.Key)] = p.Value
			if p.Value == nil {
				delete(all, string(p.Key))
			}
		}
	}
	return all
}

func expectRecords(t Failer, x *index.Index, g *projection.Generation, want records) {
	t.Helper()
	pairs, _, _, err := x.Rows(fold.KeysOf(g).All(), nil, math.MaxInt32, nil)
	if err != nil {
		t.Fatalf("%v", err)
	}
	missing := maps.Clone(want)
	for _, p := range pairs {
		value, ok := want[string(p.Key)]
		if (!ok || !bytes.Equal(value, p.Value)) && !bytes.Equal(p.Key, fold.KeysOf(g).Cursor()) {
			t.Fatalf("%s: record %q = %.300q, want %.300q (exists: %v)", g.Definition().Canonical(), p.Key, p.Value, value, ok)
		}
		delete(missing, string(p.Key))
	}
	if len(missing) > 0 {
		t.Fatalf("%s: the records %q are missing", g.Definition().Canonical(), slices.Sorted(maps.Keys(missing)))
	}
}

func temporaryFiles(t Failer, fs vfs.FS, dir string) []string {
	names, err := fs.List(dir)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "temporary.") })
}

// Wherever windows begin, end, are interrupted or lose power, each generation has exactly the records that Apply would have written
// up to its cursor.
func TestReplay_MatchesApply(t *testing.T) {
	sample.Checks(t, 25)
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
		m, _ := anyReplayHistory(t, rng, true)
		fs := crashfs.New()
		open := func() *index.Index {
			x, _, err := index.Open(index.Options{FS: fs, Dir: "state", CacheBytes: 1 << 20})
			if err != nil {
				t.Fatal(err)
			}
			return x
		}
		x := open()
		defer func() { _ = x.Close() }()

		all := m.Catalog().Generations()
		for round := range 4 {
			some, through, stopAt := all, m.Position(), int64(-1)
			if round < 3 {
				some, through = all[rng.IntN(len(all)):], rng.Uint64N(through)
				stopAt = rng.Int64N(int64(6*through + 1))
			}
			var steps atomic.Int64
			var crashed *crashfs.MemFS
			interrupted := errors.New("interrupted")
			replay := fold.Replay{Catalog: m.Catalog(), Open: m.ChunksOf(some), Limits: anyLimits(rng), Stop: func() error {
				if steps.Add(1) != stopAt {
					return nil
				}
				crashed = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: oneOf(rng, 0, 50, 100), RNG: rand.New(rand.NewPCG(1, 2))})
				return interrupted
			}}
			if err := replay.CatchUp(x, some, through, func(uint64) {}); err != nil && !errors.Is(err, interrupted) {
				t.Fatal(err)
			}
			if crashed != nil && round != 1 {
				_ = x.Close()
				fs = crashed
				x = open()
			}
			if left := temporaryFiles(t, fs, "state"); len(left) > 0 {
				t.Fatalf("got the files %q, want none after a replay", left)
			}
		}
		for _, g := range all {
			expectRecords(t, x, g, referenceRecords(t, m, g, m.Position()))
		}
	})
}

// A table has every intact row of its range as Apply had it at that position, however early it reaches its size limit.
func TestReplay_FillsPastRows(t *testing.T) {
	sample.Checks(t, 15)
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 2))
		m, _ := anyReplayHistory(t, rng, false)
		at := 1 + rng.Uint64N(m.Position())
		replay := fold.Replay{Catalog: m.Catalog(), Open: m.ChunksOf(m.Catalog().Generations()), Limits: anyLimits(rng), Stop: t.Context().Err}
		for _, g := range m.Catalog().Generations() {
			table := fold.NewRowTable(oneOf(rng, "", "", "a"), oneOf(rng, "", "a-1"), oneOf(rng, 300, 1<<20))
			replay.Targets = append(replay.Targets, fold.Target{Generation: g, Table: table})
		}
		if err := replay.Fill(at); err != nil {
			t.Fatal(err)
		}
		for _, target := range replay.Targets {
			g, table := target.Generation, target.Table
			reference := referenceRecords(t, m, g, at)
			for _, key := range append([]string{"x", "y", "u", "all", "Paid"}, replayStreams...) {
				want, err := projection.DecodeRow(reference[string(fold.KeysOf(g).Row(key))])
				got, found := table.Find(key)
				if found != (err == nil && want.Failed == nil && table.Covers(key)) || found && !bytes.Equal(got.Encode(nil), want.Encode(nil)) {
					t.Fatalf("row %q at position %d = %+v (found: %v), want %+v", key, at, got, found, want)
				}
			}
		}
	})
}

// Background builds and take-overs reach the same records while nodes crash, rebuild their state and install snapshots.
func TestReplay_OnReplicas(t *testing.T) {
	sample.Checks(t, 10)
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 3))
		m, l := anyReplayHistory(t, rng, false)
		var both [2]*Replica
		for i := range both {
			both[i] = &Replica{Logs: l.Logs, Fs: crashfs.New(), Limits: anyLimits(rng)}
			both[i].Open(t)
			defer func() { _ = both[i].M.Close() }()
		}
		for both[0].Behind() || both[1].Behind() {
			if i := rng.IntN(2); both[i].Behind() {
				both[i].AnyStep(t, both[1-i])
			}
		}
		for _, g := range m.Catalog().Generations() {
			want := referenceRecords(t, m, g, m.Position())
			for _, node := range []*Node{m, both[0].M, both[1].M} {
				if g.Live == 0 || !g.Guarding() {
					if err := node.Folds().Await(t.Context(), g.ID, m.Position()); err != nil {
						t.Fatal(err)
					}
				}
				expectRecords(t, node.RawIndex(), g, want)
			}
		}
	})
}

// stoppingEvents returns the positions of the events that stop the rows of g.
func stoppingEvents(t Failer, m *Node, g *projection.Generation) (positions []uint64) {
	for key, value := range referenceRecords(t, m, g, m.Position()) {
		if !strings.HasPrefix(key, string(fold.KeysOf(g).Row(""))) {
			continue
		}
		row, err := projection.DecodeRow(value)
		if err != nil {
			t.Fatalf("row %q: %v", key, err)
		}
		if row.Failed != nil {
			positions = append(positions, row.Failed.Position)
		}
	}
	return positions
}

// A refold leaves the records that Apply would have written without the erased events.
func TestRefold_MatchesApply(t *testing.T) {
	sample.Checks(t, 15)
	resumed := 0 // refolds that must search the log, because a stopped row has no record of its later events
	check := func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 5))
		m, l := anyReplayHistory(t, rng, false)
		stopping := map[string][]uint64{} // by projection
		isStopping := map[uint64]bool{}
		for _, name := range m.Catalog().Names() {
			stopping[name] = stoppingEvents(t, m, m.Catalog().Newest(name))
			for _, position := range stopping[name] {
				isStopping[position] = true
			}
		}
		var erased []uint64
		oneIn := oneOf(rng, 3, 30, 300)
		for position := uint64(1); position <= m.Position(); position++ {
			e, err := m.RawLog().Read(position)
			if err != nil {
				t.Fatal(err)
			}
			isChosen := rng.IntN(oneIn) == 0 || isStopping[position] && rng.IntN(4) > 0
			if isChosen && !e.Erased && !event.IsSystem(e.Stream) {
				erased = append(erased, position)
			}
		}
		if len(erased) > 0 {
			Decided(t, m, l.Add(Erasing(t, m, erased...)))
		}

		for _, old := range m.Catalog().Erasing() {
			c, err := rows.EraseCommand(t.Context(), m.Machine, m.Catalog(), old)
			if err != nil {
				t.Fatal(err)
			}
			Decided(t, m, l.Add(c))
			if m.Catalog().Newest(old.Name).Refolds == 0 || Decided(t, m, l.Add(Enforced(t, m, old.Name))).Code != event.Accepted {
				continue
			}
			g := m.Catalog().Newest(old.Name)
			if err := m.Folds().WaitFolded(t.Context(), g, m.Position()); err != nil {
				t.Fatal(err)
			}
			want := referenceRecords(t, m, g, m.Position())
			want[string(fold.KeysOf(g).Prefix('g'))] = binary.AppendUvarint(nil, g.ID) // the record of the refold's completion
			expectRecords(t, m.RawIndex(), g, want)
			wasErased := func(position uint64) bool { return slices.Contains(erased, position) }
			if !g.ByStream() && !g.Parted() && slices.ContainsFunc(stopping[g.Name], wasErased) {
				resumed++
			}
		}
	}
	sample.CheckUntil(t, check, func() bool { return resumed >= 3 })
	if resumed < 3 {
		t.Errorf("%d refolds have resumed a stopped row, want at least 3", resumed)
	}
}

// A complete dry run shows the rows that the build then stores, also if it keeps deleted events of the live generation.
func TestDryRun_MatchesBuild(t *testing.T) {
	sample.Checks(t, 25)
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 4))
		m, l := anyReplayHistory(t, rng, true)
		for _, name := range m.Catalog().Names() {
			edited := bytes.ReplaceAll(m.Catalog().Newest(name).Definition().Canonical(), []byte("state.n + 1"), []byte("state.n + 2"))
			attempt, err := trial.Begin(t.Context(), m.Machine, edited, 0, m.Position(), true)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := attempt.Fold(t.Context(), time.Hour); err != nil || !attempt.Complete() {
				t.Fatalf("the dry run ends at position %d: %v", attempt.Through, err)
			}
			body, err := rows.Definition(m.Machine, name, edited)
			if err == nil {
				_, err = rows.KeepDeleted(t.Context(), m.Machine, &body, true /* mayDrop */)
			}
			if err != nil {
				t.Fatal(err)
			}
			Decided(t, m, l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionDefined, body)))
			g := m.Catalog().Newest(name)
			if err := m.Folds().Await(t.Context(), g.ID, m.Position()); err != nil {
				t.Fatal(err)
			}
			built, _, err := fold.NewReader(m.RawIndex(), g).List("", "", 100)
			if err != nil {
				t.Fatal(err)
			}
			describe := func(key string, row projection.Row) string {
				return fmt.Sprintf("%s: %d events to %d, %v, %s", key, row.Events, row.Last, row.Failed, row.State)
			}
			var got, want []string
			tried, _ := attempt.Rows("", 100, math.MaxInt)
			for _, row := range tried {
				got = append(got, describe(row.Key, row.Row))
			}
			for _, row := range built {
				want = append(want, describe(row.Key, row.Row))
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%s:\ndry run: %.200q\nbuild: %.200q", edited, got, want)
			}
		}
	})
}

// The events of expired streams belong to no row, so a dry run reads only a limited number of them.
func TestDryRun_PassesExpiredStreams(t *testing.T) {
	m, l, _ := stalled(t)
	Define(t, l, m, "merged", `{"match":{"category":"a"}}`)
	for range 12 {
		depositMany(t, l, m, 1000)
	}
	for i := range 9 {
		Deleted(t, l, m, removal.DeleteTarget{Stream: fmt.Sprint("a-", i)})
	}
	attempt, err := trial.Begin(t.Context(), m.Machine, m.Catalog().Newest("merged").Definition().Canonical(), 0, m.Position(), true)
	if err == nil {
		_, err = attempt.Fold(t.Context(), time.Hour)
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := attempt.Rows("", 10, math.MaxInt); len(got) != 1 || got[0].Row.Events != 1200 {
		t.Errorf("got the rows %+v, want one with 1200 events", got)
	}
	if got := fmt.Sprint(attempt.Warnings()); !strings.Contains(got, "truncated streams") {
		t.Errorf("got the warnings %s, want one about the skipped events", got)
	}
}

// An extract can be longer than its event: JSON escapes some characters when it is stored, and an upcast may lengthen a value.
// Rows must not depend on that, because nodes compare their checksums, and `cairn check` compares their bytes.
func TestReplay_ExtractsMatchEvents(t *testing.T) {
	sample.Checks(t, 15)
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 6))
		fs := vfs.NewMem()
		l, m := NewLedger(t), OpenMachine(t, fs, nil)
		defer func() { _ = m.Close() }()
		Outcomes(t, m, l.Logs)
		appendVisits := func() {
			var a event.Append
			for range oneOf(rng, 1, 5, 300) {
				url := oneOf(rng, `"/"`, `"/?a=1&b=2&c=3"`, `"<é>"`, "\"\u2028\"", `"\u0026"`)
				data := fmt.Appendf(nil, `{"url":%s%s}`, url, oneOf(rng, "", `,"ms":1`))
				a.Events = append(a.Events, event.Event{Stream: oneOf(rng, replayStreams...), Type: "Visited", Data: data})
			}
			Decided(t, m, l.Add(Appended(a)))
		}
		appendVisits()
		if rng.IntN(2) == 0 {
			PutSchema(t, l, m, "Visited", 1, `{"schema":{"type":"object"}}`)
			PutSchema(t, l, m, "Visited", 2, `{"schema":{"type":"object"},"upcast":"{'url': 'https://shop.example' + data.url}",
				"examples":[{"old":{"url":"/"},"new":{"url":"https://shop.example/"}}]}`)
		}
		const count = `"match":{"types":["Visited"]},"key":"event.data.url","init":{"n":0},"when":{"Visited":"{'n': state.n + 1}"}`
		Define(t, l, m, "plain", `{`+count+`}`)
		Define(t, l, m, "guarded", `{`+count+`,"guards":{"Visited":[{"rule":"state.n >= 0"}]}}`)
		appendVisits()
		for range 3 {
			AnyDeletion(t, l, m, replayStreams...)
		}
		fromEvents := map[*projection.Generation]records{}
		for _, g := range m.Catalog().Generations() {
			if err := m.Folds().WaitFolded(t.Context(), g, m.Position()); err != nil {
				t.Fatal(err)
			}
			fromEvents[g] = referenceRecords(t, m, g, m.Position())
		}

		PermitDeletionWipes(t, l, m, func() {})
		x, _, err := index.Open(index.Options{FS: vfs.NewMem(), Dir: "state", CacheBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = x.Close() }()
		all := m.Catalog().Generations()
		replay := fold.Replay{Catalog: m.Catalog(), Open: m.ChunksOf(all), Limits: anyLimits(rng), Stop: t.Context().Err}
		if err := replay.CatchUp(x, all, m.Position(), func(uint64) {}); err != nil {
			t.Fatal(err)
		}
		for g, want := range fromEvents {
			expectRecords(t, x, g, want)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		if found := CompareStateWith(t, fs, m.Images.StateDir(), m.Images.LogDir()); len(found) > 0 {
			t.Fatalf("the check has found %q, want no differences", found)
		}
	})
}

// New extracts have no field to spare. Once a projection is deleted, their reduction changes no record of the others.
func TestReduction_KeepsRecords(t *testing.T) {
	sample.Checks(t, 15)
	reductions := 0
	check := func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 7))
		m, l := anyReplayHistory(t, rng, false)
		commit := func(c event.Command) { Decided(t, m, l.Add(c)) }
		remove := func(name string) {
			commit(SystemCommand(t, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: name}))
		}
		reduce := func() (commands int) {
			var r removal.ExtractReducer
			err := errors.Join(r.Observe(m.Machine, m.Time(), 0), r.Step(t.Context(), m.Machine, time.Hour, func(all []event.Command) error {
				commands = len(all)
				for _, c := range all {
					commit(c)
				}
				return nil
			}))
			if err != nil {
				t.Fatal(err)
			}
			return commands
		}
		for _, name := range m.Catalog().Names() {
			if g := m.Catalog().Newest(name); g.Live == 0 || m.Catalog().HasErased(g) {
				remove(name) // it would hold the deletions back
			}
		}
		Define(t, l, m, "amounts", `{"key":"'all'","when":{"*":"{'amount': event.data.?amount.orValue(0)}"}}`)
		Define(t, l, m, "texts", `{"key":"'all'","when":{"*":"{'lines': size(event.data.lines), 'text': has(event.data.text)}"}}`)
		AnyDeletion(t, l, m, replayStreams...)
		PermitDeletionWipes(t, l, m, func() {})
		if commands := reduce(); commands > 0 {
			t.Fatalf("got %d commands for new extracts, want none", commands)
		}

		remove(oneOf(rng, m.Catalog().Names()...))
		through := m.Position()
		before := map[*projection.Generation]records{}
		for _, g := range m.Catalog().Generations() {
			before[g] = referenceRecords(t, m, g, through)
		}
		reductions += min(reduce(), 1)
		for g, want := range before {
			if !maps.EqualFunc(referenceRecords(t, m, g, through), want, bytes.Equal) {
				t.Fatalf("the reduction has changed the records of %s", g.Definition().Canonical())
			}
		}
	}
	sample.CheckUntil(t, check, func() bool { return reductions >= 3 })
	if reductions < 3 {
		t.Errorf("%d histories had a reduction, want at least 3", reductions)
	}
}
