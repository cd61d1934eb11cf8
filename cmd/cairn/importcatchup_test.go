package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/memnode"
	"cairn/httpapi/memserver"
)

// countingCluster counts the appends that would reach the Raft log.
type countingCluster struct {
	*memnode.Node
	proposed atomic.Int64
}

func (c *countingCluster) Propose(ctx context.Context, a *event.Append) (event.Outcome, error) {
	c.proposed.Add(1)
	return c.Node.Propose(ctx, a)
}

func (c *countingCluster) ProposeAll(ctx context.Context, all []*event.Append, link event.CommandKind) ([]event.Outcome, error) {
	c.proposed.Add(int64(len(all)))
	return c.Node.ProposeAll(ctx, all, link)
}

func newCountingNode(t *testing.T) (*testNode, *atomic.Int64) {
	var c countingCluster
	s := memserver.New(t, func(o *httpapi.Options) {
		c.Node = o.Cluster.(*memnode.Node)
		o.Cluster = &c
	})
	return &testNode{Server: s, url: s.URL}, &c.proposed
}

// streamContents describes the events of each stream, in order.
func streamContents(events []event.Event) string {
	streams := make(map[string][]string)
	for _, e := range events {
		if e.Erased {
			e.Data = []byte("erased")
		}
		streams[e.Stream] = append(streams[e.Stream], fmt.Sprintf("%s=%q%q", e.Type, e.Data, slices.Sorted(slices.Values(e.Tags))))
	}
	return fmt.Sprint(streams)
}

var suggestedCommand = regexp.MustCompile(`(?m)^  cairn (erase|delete) (.*)$`)

// checkCutover migrates a changing source while Cairn erases and deletes events. advance changes the source, and returns
// its dump and the events that its readers see. Each event has its own type, which identifies it even after an erasure.
func checkCutover(t *testing.T, r *rand.Rand, store string, advance func() (string, []event.Event)) {
	t.Helper()
	f, proposed := newCountingNode(t)
	imported, erased, deleted := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for round := range 4 {
		dump, visible := advance()
		file := writeFile(t, "dump", dump)
		if data := filepath.Join(t.TempDir(), "data"); round == 3 && len(visible) > 0 {
			f.succeeds(t, "", "import", file, "--from", store, "--data", data)
			if got, want := streamContents(applicationEvents(t, f.ok(t, "", "export", "--full", "--data", data))), streamContents(visible); got != want {
				t.Fatalf("%s: the new log has\n%s\nwant\n%s", store, got, want)
			}
		}
		known := len(imported)
		var want []event.Event
		for _, e := range visible {
			imported[e.Type], e.Erased = true, e.Erased || erased[e.Type]
			if !deleted[e.Type] {
				want = append(want, e)
			}
		}
		proposed.Store(0)
		_, notes := f.succeeds(t, "", "import", file, "--from", store, "--dry-run")
		f.succeeds(t, dump, "import", "--from", store)
		if got, want := int(proposed.Load()), len(imported)-known; got != want || !strings.Contains(notes, fmt.Sprintf(": %d new,", want)) {
			t.Fatalf("%s, round %d: proposed %d events, want %d; the source shows %s\n%s%s", store, round, got, want, streamContents(visible), notes, dump)
		}
		for _, command := range suggestedCommand.FindAllStringSubmatch(notes, -1) {
			f.succeeds(t, "", strings.Fields(command[1]+" --yes "+strings.NewReplacer("-- ", "", "'", "").Replace(command[2]))...)
		}
		stored := slices.DeleteFunc(f.stored(t), func(e event.Event) bool { // an erasure satisfies a removal at the source
			return e.Erased && !slices.ContainsFunc(visible, func(v event.Event) bool { return v.Type == e.Type })
		})
		if got, want := streamContents(stored), streamContents(want); got != want {
			t.Fatalf("%s, round %d: got\n%s\nwant\n%s\n%s%s", store, round, got, want, notes, dump)
		}
		if len(stored) == 0 {
			continue
		}
		if e := stored[r.IntN(len(stored))]; !e.Erased {
			f.succeeds(t, "", "erase", fmt.Sprint(e.Position), "--reason", "test", "--yes")
			erased[e.Type] = true
		}
		stream := stored[r.IntN(len(stored))].Stream
		f.succeeds(t, "", "delete", stream, "--yes")
		for _, e := range stored {
			deleted[e.Type] = deleted[e.Type] || e.Stream == stream
		}
	}
}

// martenRow returns a row of the stream s-1 whose data is its ID.
func martenRow(id string, version int, more string) string {
	return fmt.Sprintf(`{"stream_id":"s-1","id":%q,"version":%d,"type":"T","timestamp":"2024-01-0%[2]dT00:00:00Z","data":%[1]q%[3]s}`+"\n", id, version, more)
}

const martenSnapshot = ",\"mt_dotnet_type\":\"JasperFx.Events.Compacted`1[[Shop.Cart, Shop]], JasperFx.Events\""

func TestImport_CatchUpAfterChanges(t *testing.T) {
	t.Parallel()
	a, b, c, d := martenRow("a", 1, ""), martenRow("b", 2, ""), martenRow("c", 3, ""), martenRow("d", 4, "")
	const erase = "erase 2 --reason test --yes"
	for name, test := range map[string]struct{ before, dump, flags, ids, note, command string }{
		"archived":              {dump: strings.ReplaceAll(a+b+c+d, "}", `,"is_archived":true}`), ids: "abcd", note: "3 lines archived or"},
		"masked":                {dump: strings.Replace(a, `"data":"a"`, `"data":"*"`, 1) + b + c + d, ids: "abcd", command: "erase 2 --reason migration"},
		"tagged":                {dump: a + martenRow("b", 2, `,"tags":{"x":"y"}`) + c + d, ids: "abcd", note: "other tags than in the log: 2."},
		"compacted in the past": {dump: martenRow("x", 2, martenSnapshot) + c + d, ids: "abcd", note: "later events of the stream: 1."},
		"compacted at the end":  {dump: martenRow("x", 5, martenSnapshot), ids: "abcx", command: "delete --before 4 -- 's-1'"},
		"snapshot of erased":    {before: erase, dump: martenRow("x", 3, martenSnapshot) + d, ids: "abcd", note: "erased or deleted: 1."},
		"forced snapshot":       {before: erase, dump: martenRow("x", 3, martenSnapshot) + d, flags: "--from-line 1 --to-line 1", ids: "abcx"},
		"erased anew":           {before: erase, dump: a + b + c, flags: "--erased-anew", ids: "abca~2"},
		"truncated in Cairn":    {before: "delete s-1 --before 3 --yes", dump: a + b + c + d, ids: "cd", note: "deleted since: 1, 2."},
		"native event":          {before: "append s-1 --type T --id n", dump: a + b + c + d, ids: "abcnd"},
		"ID of a removed row":   {dump: b + c + martenRow("a", 4, ""), ids: "abca@4", command: "delete --before 2 -- 's-1'"},
		"repeated version":      {dump: a + b + c + martenRow("x", 3, ""), ids: "abcx", note: "same version"},
	} {
		f := newTestNode(t)
		f.succeeds(t, a+b+c, "import", "--from", "marten")
		if test.before != "" {
			f.succeeds(t, "", strings.Fields(test.before)...)
		}
		for range 2 {
			_, notes := f.succeeds(t, "", append(strings.Fields("import --from marten "+test.flags), writeFile(t, "dump", test.dump))...)
			ids, command := "", strings.TrimPrefix(strings.Join(suggestedCommand.FindAllString(notes, -1), ""), "  cairn ")
			for _, e := range f.stored(t) {
				ids += e.ID
			}
			if ids != test.ids || command != test.command || !strings.Contains(notes, test.note) {
				t.Errorf("%s: got IDs %s and\n%swant %s, %q and %q", name, ids, notes, test.ids, test.note, test.command)
			}
		}
	}
}

func TestImport_CatchUpRejectsUnrelatedEvent(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.succeeds(t, "", "append", "s-1", "--type", "Other", "--id", "a")
	if code, _, errs := f.run(t, martenRow("a", 1, ""), "import", "--from", "marten"); code != 1 || !strings.Contains(errs, "another event with this id") {
		t.Errorf("got exit %d, %s", code, errs)
	}
}

func TestImport_CompactionKeepsLaterTimes(t *testing.T) {
	t.Parallel()
	f, data := newTestNode(t), filepath.Join(t.TempDir(), "data")
	dump := strings.Replace(martenRow("x", 1, martenSnapshot), "2024", "2025", 1) + martenRow("b", 2, "")
	f.succeeds(t, dump, "import", "--from", "marten", "--data", data)
	if out := f.ok(t, "", "export", "--full", "--data", data); strings.Count(out, `"time":"2024-01-02`) != 2 {
		t.Errorf("got %s", out)
	}
}

func TestImport_CatchUpWithLimitedToken(t *testing.T) {
	f, proposed := newCountingNode(t)
	secret := writeFile(t, "secret", "the secret of the cluster\n")
	writer := f.ok(t, "", "token", "create", "writer", "--secret-file", secret, "--append", "s-*")
	reader := f.ok(t, "", "token", "create", "reader", "--secret-file", secret, "--append", "s-*", "--read", "s-*")
	dump := martenRow("a", 1, "") + martenRow("b", 2, "")
	f.succeeds(t, dump, "import", "--from", "marten")
	f.succeeds(t, "", "delete", "s-1", "--before", "2", "--yes")
	required, err := event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	if err == nil {
		_, err = f.Apply(f.Now(), required)
	}
	if err != nil {
		t.Fatal(err)
	}
	for token, want := range map[string]int64{reader: 0, writer: 2} {
		proposed.Store(0)
		t.Setenv("CAIRN_TOKEN", strings.TrimSpace(token))
		_, notes := f.succeeds(t, dump, "import", "--from", "marten")
		if proposed.Load() != want || !strings.Contains(notes, "deleted since: 1.") || strings.Contains(notes, "without a comparison") != (want > 0) {
			t.Errorf("proposed %d events, want %d: %s", proposed.Load(), want, notes)
		}
	}
}
