package node_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"

	"cairn/client"
	"cairn/client/api"
	"cairn/cluster"
	"cairn/cluster/storage"
	"cairn/event"
	"cairn/feature/backup"
	"cairn/feature/offline"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// A fixture is data written by a released version. In testdata, NAME.tar.gz is the data directory, NAME.ndjson has its events,
// and NAME.rows has any projection rows. NAME.backup (from fixture 3) is a backup, and NAME.archive (from fixture 14) is an
// archive with state. Never regenerate a fixture: every later version must open the original.
var newFixture = flag.String("new-fixture", "", "write a fixture of this name")

// fixtures returns the files of fixtures with a suffix, oldest first. With -short these are only the oldest and the newest.
func fixtures(t *testing.T, suffix string) []string {
	t.Helper()
	all, err := filepath.Glob("testdata/*" + suffix)
	if err != nil || len(all) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	slices.SortStableFunc(all, func(a, b string) int { return len(a) - len(b) }) // 10 comes after 9
	if testing.Short() && len(all) > 2 {
		return []string{all[0], all[len(all)-1]}
	}
	var chosen []string
	for i, name := range all {
		if sample.InPart(i) || i == len(all)-1 { // every test shard includes the newest fixture
			chosen = append(chosen, name)
		}
	}
	return chosen
}

// TestFixture_New writes a fixture if -new-fixture is set. It copies the directory of a running node, so the fixture resembles a
// crash and has events after the last savepoint.
func TestFixture_New(t *testing.T) {
	if *newFixture == "" {
		t.Skip("no -new-fixture")
	}
	archive := filepath.Join("testdata", *newFixture+".tar.gz")
	if _, err := os.Stat(archive); err == nil {
		t.Fatalf("%s is there already; a fixture never changes", archive)
	}
	dir := filepath.Join(t.TempDir(), "data")
	n := startFixture(t, dir)
	for i := range 40 {
		fixtureAppends(t, n, i)
		switch i {
		case 5:
			defineFixture(t, n)
		case 10, 20:
			if err := n.Stop(); err != nil {
				t.Fatal(err)
			}
			n = startFixture(t, dir)
		case 21:
			version12InFixture(t, n, "early_")
			version13InFixture(t, n, "early_")
			consentInFixture(t, n, "early_")
		case 22:
			keepRowsInFixture(t, n)
			correctInFixture(t, n)
		case 23:
			outlineInFixture(t, n)
			summarizeInFixture(t, n)
			confineInFixture(t, n)
		case 25:
			eraseInFixture(t, n, "order-5")
		case 27:
			appendCopies(t, n)
			definePartsFixture(t, n)
		case 28:
			shareInFixture(t, n)
		case 29:
			returnInFixture(t, n)
		case 26, 36: // once before the snapshot and once after it
			teamInFixture(t, n, fmt.Sprint("team", i))
		case 31:
			reduceInFixture(t, n)
		case 33:
			deleteInFixture(t, n)
		case 34:
			releaseInFixture(t, n)
			pinInFixture(t, n)
		case 35:
			eraseInFixture(t, n, "order-20")
		case 37: // makes a projection with guards recompute some rows
			eraseInFixture(t, n, "account-6")
			tenantsInFixture(t, n)
		case 24:
			indexInFixture(t, n)
		case 38:
			attachInFixture(t, n)
			decideInFixture(t, n)
			timeOutInFixture(t, n)
			rerunInFixture(t, n)
		case 39:
			version12InFixture(t, n, "late_")
			version13InFixture(t, n, "late_")
			consentInFixture(t, n, "late_")
			retryInFixture(t, n)
		case 30:
			if err := n.Cluster().Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	eventually.True(t, "packed segments", func() bool {
		saved, left := n.Machine().Storage().Packed()
		return saved > 0 && left == 0
	})
	golden := readEvents(t, n)
	files, err := client.NewFiles("http://"+n.Listener().Addr().String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	saved := filepath.Join(t.TempDir(), "backup")
	if _, err := backup.Run(t.Context(), backup.Options{FS: vfs.Default, Dir: saved, Nodes: []backup.Node{files}, Now: time.Now}); err != nil {
		t.Fatal(err)
	}
	name := strings.TrimSuffix(archive, ".tar.gz")
	if err := errors.Join(os.MkdirAll("testdata", 0o755), pack(dir, archive), pack(saved, name+".backup"), os.WriteFile(name+".ndjson", golden, 0o644),
		os.WriteFile(name+".rows", readRows(t, n), 0o644), n.Stop()); err != nil {
		t.Fatal(err)
	}

	copied := filepath.Join(t.TempDir(), "data")
	if err := unpack(archive, copied); err != nil {
		t.Fatal(err)
	}
	wantSummary(t, copied)
}

// TestFixture_NewArchive starts the node of a new fixture, and keeps the archive that it makes.
func TestFixture_NewArchive(t *testing.T) {
	if *newFixture == "" {
		t.Skip("no -new-fixture")
	}
	name := filepath.Join("testdata", *newFixture)
	if _, err := os.Stat(name + ".archive"); err == nil {
		t.Fatalf("%s.archive is there already; a fixture never changes", name)
	}
	data, dir := filepath.Join(t.TempDir(), "data"), t.TempDir()
	if err := unpack(name+".tar.gz", data); err != nil {
		t.Fatal(err)
	}
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.Dir, o.Stores = data, nil; nodetest.Archiving(dir)(o) })
	w.AwaitState(dir)
	w.AwaitArchive()
	w.Stop()
	if err := pack(dir, name+".archive"); err != nil {
		t.Fatal(err)
	}
}

// defineFixture registers a schema with an upcast, and defines one projection with a guard and one over the upcast events.
func defineFixture(t *testing.T, n *node.Node) {
	t.Helper()
	const placed = `{"schema":{"required":["number"]},"upcast":"{'number': data.n}","examples":[{"old":{"n":1},"new":{"number":1}}]}`
	eventually.True(t, "the cluster version that has schemas", func() bool {
		return nodetest.Ask(t, n, "PUT", "/v1/types/Placed/schemas/1?stop_rows=true", placed, nil) < 300
	})
	for name, definition := range map[string]string{
		"account": nodetest.Accounts,
		"orders":  `{"match":{"category":"order"},"key":"event.type","init":{"sum":0},"when":{"Placed":"{'sum': state.sum + event.data.number}","*":"{}"}}`,
	} {
		if status := nodetest.Ask(t, n, "PUT", "/v1/projections/"+name+"?force=true", definition, nil); status >= 300 {
			t.Fatalf("define %s: status %d", name, status)
		}
		eventually.True(t, name+" to be live", func() bool {
			live, next := n.Machine().Catalog().Find(name)
			return live != nil && next == nil
		})
	}
}

// appendCopies uses the features of cluster version 4: an idempotency key, an imported erased event, and a schema with a
// downcast.
func appendCopies(t *testing.T, n *node.Node) {
	t.Helper()
	for number, schema := range []string{`{"schema":{"required":["amount"]}}`,
		`{"schema":{"required":["amount"]},"unnamed":1,"upcast":"{'amount': data.amount * 100}","downcast":"{'amount': data.amount / 100}","examples":[{"old":{"amount":5},"new":{"amount":500}}]}`} {
		if status := nodetest.Ask(t, n, "PUT", fmt.Sprintf("/v1/types/Paid/schemas/%d", number+1), schema, nil); status >= 300 {
			t.Fatalf("schema %d: status %d", number+1, status)
		}
	}
	for _, a := range []event.Append{
		{Key: "fixture", Events: []event.Event{{Stream: "copies", Type: "Paid", ID: "with a key", IDChosen: true, Data: []byte(`{"amount":5}`)}}},
		{Events: []event.Event{{Stream: "copies", Type: "Paid", ID: "erased elsewhere", IDChosen: true, Erased: true, Data: []byte("null")}}},
	} {
		if got, err := n.Cluster().Propose(t.Context(), &a); err != nil || got.Code != event.Accepted {
			t.Fatalf("%+v, %v", got, err)
		}
	}
}

// definePartsFixture defines a projection in which one event changes two rows, and can end them.
func definePartsFixture(t *testing.T, n *node.Node) {
	t.Helper()
	const definition = `{"match":{"types":["Deposited"]},
		"parts":{"Deposited":"[{'owner': 'all', 'amount': event.data.amount}, {'owner': event.stream, 'amount': event.data.amount}]"},
		"key":"part.owner","when":{"Deposited":"{'last': part.amount}"},"ends":{"Deposited":"part.amount == 33 || part.amount == 36"}}`
	if status := nodetest.Ask(t, n, "PUT", "/v1/projections/deposits", definition, nil); status >= 300 {
		t.Fatalf("define deposits: status %d", status)
	}
	eventually.True(t, "deposits to be live", func() bool {
		live, _ := n.Machine().Catalog().Find("deposits")
		return live != nil
	})
}

// shareInFixture leases three events of a consumer group, acknowledges one and parks one. It also sets a timer.
func shareInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	var got api.Leased
	if status := nodetest.Ask(t, n, "PUT", "/v1/groups/notes", `{"match":{"types":["Noted"]},"start":"beginning","lease":"24h"}`, nil); status >= 300 {
		t.Fatalf("define a group: status %d", status)
	}
	if status := nodetest.Ask(t, n, "POST", "/v1/groups/notes/lease", `{"max":3,"run":3,"wait":"10s"}`, &got); status >= 300 || len(got.Deliveries) != 3 {
		t.Fatalf("lease: status %d, %+v", status, got)
	}
	var positions [2]uint64
	for i := range positions {
		var e struct{ Position uint64 }
		if err := json.Unmarshal(got.Deliveries[i].Event, &e); err != nil {
			t.Fatal(err)
		}
		positions[i] = e.Position
	}
	for path, body := range map[string]string{
		"/v1/append": fmt.Sprintf(`{"events":[{"stream":"answers","type":"Answered","traceparent":"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}],
			"settles":[{"group":"notes","position":%d,"fence":%d}]}`, positions[0], got.Deliveries[0].Fence),
		"/v1/append?": `{"events":[{"stream":"answers","type":"Late"}],"at":"2099-01-01T00:00:00Z"}`,
	} {
		if status := nodetest.Ask(t, n, "POST", path, body, nil); status >= 300 {
			t.Fatalf("%s: status %d", body, status)
		}
	}
	parks := fmt.Sprintf(`{"results":[{"position":%d,"fence":%d,"result":"park","reason":"fixture"}]}`, positions[1], got.Deliveries[1].Fence)
	if status := nodetest.Ask(t, n, "POST", "/v1/groups/notes/settle", parks, nil); status >= 300 {
		t.Fatalf("park: status %d", status)
	}
}

// returnInFixture uses the features of cluster version 5: retrying leased events, both started and not, and a condition on a
// category.
func returnInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	var got api.Leased
	if status := nodetest.Ask(t, n, "PUT", "/v1/groups/deposits", `{"match":{"types":["Deposited"]},"start":"beginning","lease":"24h"}`, nil); status >= 300 {
		t.Fatalf("define a group: status %d", status)
	}
	if status := nodetest.Ask(t, n, "POST", "/v1/groups/deposits/lease", `{"max":3,"wait":"10s"}`, &got); status >= 300 || len(got.Deliveries) != 3 {
		t.Fatalf("lease: status %d, %+v", status, got)
	}
	for i, how := range []string{`"begun":false,"in":"24h"`, `"in":"24h"`} {
		var e struct{ Position uint64 }
		if err := json.Unmarshal(got.Deliveries[i].Event, &e); err != nil {
			t.Fatal(err)
		}
		body := fmt.Sprintf(`{"results":[{"position":%d,"fence":%d,"result":"retry",%s}]}`, e.Position, got.Deliveries[i].Fence, how)
		if status := nodetest.Ask(t, n, "POST", "/v1/groups/deposits/settle", body, nil); status >= 300 {
			t.Fatalf("%s: status %d", body, status)
		}
	}
	const decided = `{"events":[{"stream":"answers","type":"Decided"}],"conditions":[{"query":{"category":"nobody"}}]}`
	if status := nodetest.Ask(t, n, "POST", "/v1/append", decided, nil); status >= 300 {
		t.Fatalf("%s: status %d", decided, status)
	}
}

// eraseInFixture erases the payloads of a stream and waits until their bytes are gone.
func eraseInFixture(t *testing.T, n *node.Node, stream string) {
	t.Helper()
	var e api.Erasure
	if status := nodetest.Ask(t, n, "POST", "/v1/erasures", `{"stream":"`+stream+`","reason":"fixture"}`, &e); status >= 300 {
		t.Fatalf("erase: status %d", status)
	}
	eventually.True(t, "the payloads to be gone", func() bool { return nodetest.Ask(t, n, "GET", "/v1/erasures/"+e.ID, "", &e) == 200 && e.Gone })
}

// deleteInFixture deletes streams and a stream prefix, and sets an expiry rule. A total depends on one deleted event, so the log
// must retain some of its fields.
func deleteInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	long := event.Append{Events: []event.Event{{Stream: "order-long", Type: "Placed", ID: event.NewID(), Data: fmt.Appendf(nil, `{"n":41,"number":41,"text":"%0400d"}`, 0)}}}
	if got, err := n.Cluster().Propose(t.Context(), &long); err != nil || !got.OK() {
		t.Fatalf("%+v, %v", got, err)
	}
	for _, r := range [][3]string{
		{"DELETE", "/v1/streams/order-long"}, {"DELETE", "/v1/streams/order-7"}, {"DELETE", "/v1/streams/order-8?before=2"}, {"PUT", "/v1/expiry/order", `{"after":"36500d"}`},
	} {
		if status := nodetest.Ask(t, n, r[0], r[1], r[2], nil); status >= 300 {
			t.Fatalf("%s %s: status %d", r[0], r[1], status)
		}
	}
	eventually.True(t, "the payload of order-long to be gone", func() bool {
		v := n.Machine().View(0)
		defer v.Close()
		extracts, err := v.Version(event.StreamExtracts)
		through, _ := n.Machine().Storage().WipeTarget()
		return err == nil && extracts > 0 && through > 0 && n.Machine().Storage().WipedPosition() >= through
	})
}

// startFixture starts a node with small segments and frequent durable checkpoints.
func startFixture(t *testing.T, dir string, changes ...func(*node.Options)) *node.Node {
	t.Helper()
	o := options(t, dir)
	for _, change := range changes {
		change(&o)
	}
	o.SavepointBytes, o.Cluster.SegmentSize = 16<<10, 4<<10
	var err error
	if o.Listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// fixtureAppends appends the i-th part of a fixture: client-supplied IDs, a retry, tags, all optional fields, text data, and
// passing and failing conditions. Placed events are valid with and without their schema's upcast.
func fixtureAppends(t *testing.T, n *node.Node, i int) {
	t.Helper()
	chosen := fixtureChosen(i)
	placed := fmt.Appendf(nil, `{"n":%d,"number":%d}`, i, i)
	stream, id := fmt.Sprintf("order-%d", i), event.NewID()
	order := event.Append{
		Events: []event.Event{
			{Stream: stream, Type: "Placed", ID: id, Data: placed},
			{Stream: stream, Type: "Cancelled", ID: event.NewID(), Compensates: id, Data: []byte(`{}`)},
		},
		Conditions: []event.Condition{{Kind: event.StreamMissing, Stream: stream}, {Kind: event.NoMatch, After: uint64(i), Query: event.Query{Items: []event.QueryItem{{Tags: []string{"bank:2"}}}}}},
	}
	late := event.Append{
		Events:     []event.Event{{Stream: "order-0", Type: "Placed", ID: event.NewID(), Data: placed}},
		Conditions: []event.Condition{{Kind: event.StreamAtVersion, Stream: "order-0", Version: 9}},
	}
	again := fixtureChosen(i)
	for _, step := range []struct {
		append *event.Append
		want   event.OutcomeCode
	}{{&chosen, event.Accepted}, {&order, event.Accepted}, {&again, event.Duplicate}, {&late, event.ConditionFailed}} {
		got, err := n.Cluster().Propose(t.Context(), step.append)
		if err != nil || got.Code != step.want {
			t.Fatalf("part %d: %+v, %v; want code %v", i, got, err, step.want)
		}
	}
}

// fixtureChosen returns the i-th append with client-supplied IDs. Do not change it: tests send it to old fixtures as a retry.
func fixtureChosen(i int) event.Append {
	account := fmt.Sprintf("account-%d", i%7)
	return event.Append{Events: []event.Event{
		{Stream: account, Type: "Deposited", ID: fmt.Sprintf("deposit %d", i), IDChosen: true, Tags: []string{"bank:1", fmt.Sprintf("owner:%d", i%3)},
			Data: fmt.Appendf(nil, `{"amount":%d}`, i), Meta: []byte(`{"by":"fixture"}`), CorrelationID: fmt.Sprintf("c-%d", i%4)},
		{Stream: "notes", Type: "Noted", ID: fmt.Sprintf("0190a5b6-7c00-7000-8000-%012d", i), IDChosen: true, ContentType: "text/plain",
			Data: []byte("a note"), CausationID: fmt.Sprintf("deposit %d", i)},
	}}
}

// readEvents returns all of a node's events in the HTTP API's JSON format.
func readEvents(t *testing.T, n *node.Node) []byte {
	t.Helper()
	v := n.Machine().View(0)
	defer v.Close()
	c, err := v.Select(fsm.Selection{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var all []byte
	for c.Next() {
		all = append(event.AppendJSON(all, c.Event()), '\n')
	}
	if c.Err() != nil {
		t.Fatal(c.Err())
	}
	return all
}

// readRows returns the rows of all projections at the node's last position.
func readRows(t *testing.T, n *node.Node) []byte {
	t.Helper()
	_, position := n.Machine().Applied()
	var all []byte
	for _, name := range n.Machine().Catalog().Names() {
		p, err := rows.NewReader(n.Machine()).Rows(t.Context(), name, rows.Query{Limit: 100, Bytes: 1 << 20}, position)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range p.Rows {
			all = fmt.Appendf(all, "%s %s %s %d %d\n", name, r.Key, r.Row.State, r.Row.Events, r.Row.Last)
		}
	}
	return all
}

// TestFixture_Opens opens the data directories of earlier releases, with and without rebuilding the state. Events and rows must
// be unchanged, deduplication, stream versions and guards must work, and offline checks must pass.
func TestFixture_Opens(t *testing.T) {
	t.Parallel()
	for _, archive := range fixtures(t, ".tar.gz") {
		name := strings.TrimSuffix(archive, ".tar.gz")
		golden, err := os.ReadFile(name + ".ndjson")
		if err != nil {
			t.Fatal(err)
		}
		rows, err := os.ReadFile(name + ".rows")
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		for _, rebuilt := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/rebuilt %v", filepath.Base(name), rebuilt), func(t *testing.T) {
				t.Parallel()
				dir := filepath.Join(t.TempDir(), "data")
				if err := unpack(archive, dir); err != nil {
					t.Fatal(err)
				}
				nodetest.WantWhole(t, dir)
				if rebuilt {
					if _, err := offline.Rebuild(t.Context(), offline.RebuildOptions{FS: vfs.Default, Dir: dir}); err != nil {
						t.Fatal(err)
					}
				}
				openFixture(t, dir, golden, rows)
				nodetest.WantWhole(t, dir)
			})
		}
	}
}

// TestFixture_Restores restores each fixture's backup, and then updates that backup incrementally.
func TestFixture_Restores(t *testing.T) {
	t.Parallel()
	for _, saved := range fixtures(t, ".backup") {
		name := strings.TrimSuffix(saved, ".backup")
		golden, err := os.ReadFile(name + ".ndjson")
		if err != nil {
			t.Fatal(err)
		}
		rows, err := os.ReadFile(name + ".rows")
		if err != nil {
			t.Fatal(err)
		}
		from, dir := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "data")
		if err := unpack(saved, from); err != nil {
			t.Fatal(err)
		}
		if _, err := backup.Restore(t.Context(), backup.RestoreOptions{FS: vfs.Default, From: from, Data: dir, NodeID: "n1", Raft: "127.0.0.1:7071", Now: time.Now}); err != nil {
			t.Fatal(err)
		}
		openFixture(t, dir, golden, rows)

		old := filepath.Join(t.TempDir(), "data")
		if err := unpack(name+".tar.gz", old); err != nil {
			t.Fatal(err)
		}
		log, err := offline.OpenLog(vfs.Default, old)
		if err != nil {
			t.Fatal(err)
		}
		s, err := backup.Run(t.Context(), backup.Options{FS: vfs.Default, Dir: from, Nodes: []backup.Node{log}, Now: time.Now})
		if err = errors.Join(err, log.Close()); err != nil || s.EventsBefore == 0 || s.Kept == 0 {
			t.Errorf("%s: the next run: %+v, %v", saved, s, err)
		}
	}
}

// TestFixture_RestoresArchive restores each fixture's archive. The restore must use the archived state and apply the later
// events.
func TestFixture_RestoresArchive(t *testing.T) {
	t.Parallel()
	for _, saved := range fixtures(t, ".archive") {
		name, from := strings.TrimSuffix(saved, ".archive"), t.TempDir()
		golden, err := os.ReadFile(name + ".ndjson")
		rows, rerr := os.ReadFile(name + ".rows")
		if err := errors.Join(err, rerr, unpack(saved, from)); err != nil {
			t.Fatal(err)
		}
		dir, made := nodetest.RestoreChecked(t, from, backup.RestoreOptions{NodeID: "n1"})
		if made.State == 0 || made.State >= made.Position || made.StateUnused != "" || len(made.Damaged) > 0 {
			t.Errorf("%s: restored %+v, want a state and later events", saved, made)
		}
		if nodetest.StoredRows(t, dir, "sum") == 0 { // a state rebuilt from the log would have rows only for projections with guards
			t.Errorf("%s: the state lacks the rows of projection orders", saved)
		}
		openFixture(t, dir, golden, rows)
	}
}

// A node refuses to start if Raft has lost entries or its term, and an offline check reports the same problem.
func TestFixture_LostRaftState(t *testing.T) {
	t.Parallel()
	for want, forget := range map[string]func(raftDir string) error{
		"but the event log has events of entry": func(raftDir string) error {
			wal, err := storage.OpenWAL(filepath.Join(raftDir, "wal"), walfs.New(), &metadb.BoltMetaDB{}, 0, slog.New(slog.DiscardHandler))
			if err != nil {
				return err
			}
			last, err := wal.LastIndex()
			return errors.Join(err, wal.DeleteRange(last-3, last), wal.Close()) // the last two entries added no events
		},
		"it has term 0, but Raft's log or snapshot has term": func(raftDir string) error {
			stable, err := raftboltdb.NewBoltStore(filepath.Join(raftDir, "stable.db"))
			if err != nil {
				return err
			}
			return errors.Join(stable.SetUint64([]byte("CurrentTerm"), 0), stable.Close())
		},
	} {
		dir := filepath.Join(t.TempDir(), "data")
		if err := errors.Join(unpack("testdata/fixture-3.tar.gz", dir), forget(filepath.Join(dir, "raft"))); err != nil {
			t.Fatal(err)
		}
		c, err := offline.Check(t.Context(), offline.CheckOptions{FS: vfs.Default, Dir: dir, VerifyEntry: storage.VerifyEntry})
		if err != nil || len(c.Findings) != 1 || !strings.Contains(c.Findings[0].What, want) {
			t.Errorf("check: %+v, %v; want %q", c, err, want)
		}
		var refused *cluster.StartError
		if _, err := node.Start(t.Context(), options(t, dir)); !errors.As(err, &refused) {
			t.Errorf("start: %v; want a refusal", err)
		}
	}
}

// The previous release can open the data directory until the cluster version advances, which happens after the configured delay
// or on request.
func TestFixture_UpgradeCanBeRolledBack(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	if err := unpack("testdata/fixture-3.tar.gz", dir); err != nil {
		t.Fatal(err)
	}
	needs := func() uint32 {
		d, err := datadir.Open(vfs.Default, dir, datadir.Options{Version: fsm.SupportedVersion})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		return d.MinVersion()
	}
	before := needs()
	if before >= event.ClusterVersionNewest {
		t.Fatalf("the fixture needs cluster version %d: the test shows nothing", before)
	}
	run := func(f func(*node.Node)) {
		o := options(t, dir)
		o.Cluster.UpgradeAfter = time.Hour
		n, err := node.Start(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		f(n)
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	}
	asking := 2 * time.Second // tolerance for the reported time; grows with the status calls' latency
	status := func(n *node.Node) cluster.Status {
		begun := time.Now()
		defer func() { asking += time.Since(begun) }()
		return n.Cluster().Status(t.Context())
	}
	var at time.Time
	run(func(n *node.Node) {
		eventually.True(t, "it says when the version rises", func() bool {
			// The first poll after the election stores when the upgrade delay began. Wait for that, because an earlier restart
			// would reset the delay.
			var stored struct {
				Knows uint64 `json:"knows"`
				Term  uint64 `json:"term"`
			}
			err := json.Unmarshal(n.Parts().Dir.Upgrade(), &stored)
			s := status(n)
			if err != nil || stored.Knows != event.ClusterVersionNewest || stored.Term != s.Term {
				return false
			}
			if s.Upgrade != nil {
				at = s.Upgrade.At
			}
			return s.Leader != "" && !at.IsZero()
		})
	})
	if got := needs(); got != before {
		t.Errorf("the folder needs cluster version %d, it needed %d", got, before)
	}
	run(func(n *node.Node) {
		eventually.True(t, "a leader", func() bool { return status(n).Leader != "" })
		if again := status(n).Upgrade.At; again.Sub(at).Abs() > asking {
			t.Errorf("a restart moved it from %s to %s", at, again)
		}
		if err := n.Cluster().Upgrade(t.Context(), false); err != nil {
			t.Error(err)
		}
		if s := status(n); s.ClusterVersion != event.ClusterVersionNewest || s.Upgrade != nil {
			t.Errorf("after the upgrade: %+v", s)
		}
	})
	if got := needs(); got != event.ClusterVersionNewest {
		t.Errorf("afterwards the folder needs cluster version %d", got)
	}
}

// openFixture starts a node on a fixture, compares its events and rows with the recorded ones, appends to it and stops it.
func openFixture(t *testing.T, dir string, golden, rows []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	// The leader erases retained fields that no projection has read for half of this deadline. That would change the events
	// while they are being compared.
	n := startFixture(t, dir, func(o *node.Options) { o.WipeDeadline = 250 * 365 * 24 * time.Hour })
	count := uint64(bytes.Count(golden, []byte("\n")))
	if err := n.Machine().WaitPosition(ctx, count); err != nil {
		t.Fatal(err)
	}
	// This release may append its own events, such as a cluster version upgrade.
	if got := readEvents(t, n); !bytes.HasPrefix(got, golden) {
		t.Errorf("events\n%s, want\n%s", got, golden)
	}
	if got := readRows(t, n); !bytes.Equal(got, rows) {
		t.Errorf("rows\n%s, want\n%s", got, rows)
	}
	if len(n.Machine().Ancestors()) == 0 { // skipped for a restored log, because a restore invalidates tokens
		wantTeams(t, n, golden)
		wantTenants(t, n, golden)
	}
	wantVersion11(t, n, golden)
	wantVersion12(t, n, golden)
	wantVersion13(t, n, golden)
	wantConsent(t, n, golden)
	v := n.Machine().View(0)
	head, err := v.Head("account-3")
	v.Close()
	if err != nil || head.Version == 0 {
		t.Fatalf("head %+v, %v", head, err)
	}
	guarded := event.Accepted
	if len(rows) > 0 {
		guarded = event.GuardFailed
	}
	for _, step := range []struct {
		what   string
		append event.Append
		want   event.OutcomeCode
	}{
		{"a retry from before the snapshot", fixtureChosen(3), event.Duplicate},
		{"a retry from after it", fixtureChosen(39), event.Duplicate},
		{"a known id", event.Append{Events: []event.Event{{Stream: "account-3", Type: "Other", ID: "deposit 3", IDChosen: true}}}, event.IDReused},
		{"an old version", event.Append{Events: []event.Event{{Stream: "account-3", Type: "Deposited", ID: event.NewID()}},
			Conditions: []event.Condition{{Kind: event.StreamAtVersion, Stream: "account-3", Version: head.Version - 1}}}, event.ConditionFailed},
		{"a tag that is there", event.Append{Events: []event.Event{{Stream: "account-3", Type: "Deposited", ID: event.NewID()}},
			Conditions: []event.Condition{{Kind: event.NoMatch, Query: event.Query{Items: []event.QueryItem{{Tags: []string{"owner:2"}}}}}}}, event.ConditionFailed},
		{"one more", event.Append{Events: []event.Event{{Stream: "account-3", Type: "Deposited", ID: event.NewID(), Data: []byte(`{"amount":1}`)}},
			Conditions: []event.Condition{{Kind: event.StreamAtVersion, Stream: "account-3", Version: head.Version}}}, event.Accepted},
		{"more than there is", event.Append{Events: []event.Event{{Stream: "account-3", Type: "Withdrawn", ID: event.NewID(), Data: []byte(`{"amount":1000}`)}}}, guarded},
	} {
		got, err := n.Cluster().Propose(ctx, &step.append)
		if err != nil || got.Code != step.want {
			t.Errorf("%s: %+v, %v; want code %v", step.what, got, err, step.want)
		}
		if step.want == event.Accepted && got.Last <= count {
			t.Errorf("%s stands at position %d of %d", step.what, got.Last, count)
		}
	}
	if err := n.Stop(); err != nil {
		t.Errorf("stop: %v", err)
	}
}

// pack writes a directory to a compressed tar file, omitting the lock file.
func pack(dir, archive string) (err error) {
	f, err := os.Create(archive)
	if err != nil {
		return err
	}
	zip, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	if err != nil {
		return err
	}
	w := tar.NewWriter(zip)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Name() == "lock" {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil || name == "." {
			return err
		}
		if d.IsDir() {
			return w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name + "/", Mode: 0o755})
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644, Size: int64(len(b))}); err != nil {
			return err
		}
		_, err = w.Write(b)
		return err
	})
	return errors.Join(err, w.Close(), zip.Close(), f.Close())
}

// unpack is the reverse of pack. It writes sparse files, because Raft's log is mostly zeros.
func unpack(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	zip, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for r := tar.NewReader(zip); ; {
		h, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil && !filepath.IsLocal(h.Name) {
			err = fmt.Errorf("%s: bad name %q", archive, h.Name)
		}
		path := filepath.Join(dir, h.Name)
		if err == nil {
			err = os.MkdirAll(filepath.Dir(path), 0o755)
		}
		switch {
		case err != nil:
			return err
		case h.Typeflag == tar.TypeDir:
			err = os.MkdirAll(path, 0o755)
		default:
			err = unpackFile(path, r, h.Size)
		}
		if err != nil {
			return err
		}
	}
}

func unpackFile(path string, r io.Reader, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	buf, zero := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); at < size; {
		n, err := io.ReadFull(r, buf[:min(int64(len(buf)), size-at)])
		if err == nil && !bytes.Equal(buf[:n], zero[:n]) {
			_, err = f.WriteAt(buf[:n], at)
		}
		if err != nil {
			return errors.Join(err, f.Close())
		}
		at += int64(n)
	}
	return errors.Join(f.Truncate(size), f.Close())
}
