package fsmtest

import (
	"errors"
	"io"
	"log/slog"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/snapshot"
)

// The id and the segment size of every log that a Ledger creates.
const (
	LogID       = "0190a5b6-7c00-7000-8000-000000000001"
	SegmentSize = 2048
)

// Failer is the interface shared by *testing.T and *rapid.T.
type Failer interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Node bundles a state machine with the row reader and removal planner, as in a real node.
type Node struct {
	*fsm.Machine
	*rows.Reader
	*removal.Planner
	FS     vfs.FS
	Images *snapshot.Images
}

// Position returns the position of the last applied event.
func (n *Node) Position() uint64 {
	_, position := n.Applied()
	return position
}

// State returns the stored records. They can be read until a snapshot is installed.
func (n *Node) State() fsm.StateReader {
	v := n.View(0)
	defer v.Close()
	return v.State()
}

// Log returns the log. It can be read until a snapshot is installed.
func (n *Node) Log() fsm.LogReader {
	v := n.View(0)
	defer v.Close()
	return v.Log()
}

// OpenMachine opens a machine in a file system and makes it ready for entries.
func OpenMachine(t Failer, fs vfs.FS, edit func(*fsm.Options)) *Node {
	t.Helper()
	m, err := TryOpen(fs, edit)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	return m
}

// TryOpen is OpenMachine for tests that expect an error.
func TryOpen(fs vfs.FS, edit func(*fsm.Options)) (*Node, error) {
	if _, err := fs.Stat("logs/main/CURRENT"); oserror.IsNotExist(err) {
		err := errors.Join(snapshot.MakeDir(fs, "logs", 0o755), snapshot.CreateImages(fs, "logs/main"), snapshot.SyncDir(fs, "logs"))
		if err != nil {
			return nil, err
		}
	}
	gens, err := snapshot.OpenImages(fs, "logs/main", "raft/snapshots")
	if err != nil {
		return nil, err
	}
	o := fsm.Options{FS: fs, Images: gens, Logger: slog.New(slog.NewTextHandler(io.Discard, nil)), CacheBytes: 1 << 20}
	if edit != nil {
		edit(&o)
	}
	m, err := fsm.Open(o)
	if err != nil {
		return nil, err
	}
	reader := rows.NewReader(m)
	return &Node{Machine: m, Reader: reader, Planner: removal.NewPlanner(m, reader), FS: fs, Images: gens}, m.Cut()
}

// BirthIndex is the Raft index of the entry that creates the log. A test's i-th entry is at FirstIndex + i. The gap
// represents Raft's internal entries.
const (
	BirthIndex = 2
	FirstIndex = 5
)

// One returns an append of a single event.
func One(stream, typ string, edit ...func(*event.Event)) event.Append {
	e := event.Event{Stream: stream, Type: typ, ID: event.NewID(), Data: []byte(`{"n":1}`)}
	for _, f := range edit {
		f(&e)
	}
	return event.Append{Events: []event.Event{e}}
}

// WithID is an option for One that sets a client-supplied event ID.
func WithID(id string) func(*event.Event) {
	return func(e *event.Event) { e.ID, e.IDChosen = id, true }
}

// Outcomes applies Raft entries and returns the outcome of each command.
func Outcomes(t Failer, m *Node, logs []*raft.Log) []event.Outcome {
	t.Helper()
	var all []event.Outcome
	for i, answer := range m.ApplyBatch(logs) {
		switch answer := answer.(type) {
		case nil:
		case []event.Outcome:
			all = append(all, answer...)
		default:
			t.Fatalf("entry %d: %v", logs[i].Index, answer)
		}
	}
	return all
}

// Ledger is a fake Raft log. It creates entries with consecutive indexes for a test to apply.
type Ledger struct {
	t     Failer
	Index uint64
	Logs  []*raft.Log
}

// Add appends an entry with the given commands to the ledger and returns it.
func (l *Ledger) Add(commands ...event.Command) *raft.Log {
	encoded := make([][]byte, len(commands))
	for i := range commands {
		encoded[i] = event.EncodeCommand(nil, &commands[i])
	}
	l.Index++
	entry := &raft.Log{Index: l.Index, Term: 3, Data: event.EncodeEntry(nil, int64(l.Index), encoded)}
	l.Logs = append(l.Logs, entry)
	return entry
}

// NewLedger returns a Ledger whose first entry creates an event log at the latest cluster version.
func NewLedger(t Failer) *Ledger { return NewLedgerAt(t, event.ClusterVersionNewest) }

// NewLedgerAt is like NewLedger, but uses the given cluster version.
func NewLedgerAt(t Failer, version uint32) *Ledger {
	l := &Ledger{t: t, Index: BirthIndex}
	b, err := event.SystemCommand(event.StreamLog, event.TypeLogCreated,
		event.LogCreated{LogID: LogID, SegmentSize: SegmentSize, ClusterVersion: version})
	if err != nil {
		t.Fatalf("birth: %v", err)
	}
	l.Logs = append(l.Logs, &raft.Log{Index: l.Index, Term: 1, Data: event.EncodeEntry(nil, 1, [][]byte{event.EncodeCommand(nil, &b)})})
	return l
}

// Appended returns the command for an append.
func Appended(a event.Append) event.Command {
	return event.Command{Kind: event.KindAppend, Append: a, Seed: [16]byte{7}}
}

// Decided applies an entry of one command and returns its outcome.
func Decided(t Failer, m *Node, entry *raft.Log) event.Outcome {
	t.Helper()
	all := Outcomes(t, m, []*raft.Log{entry})
	if len(all) != 1 {
		t.Fatalf("%d outcomes", len(all))
	}
	return all[0]
}

// SystemCommand returns the command that appends a system event.
func SystemCommand(t Failer, stream, typ string, body any) event.Command {
	t.Helper()
	c, err := event.SystemCommand(stream, typ, body)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return c
}
