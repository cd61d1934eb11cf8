package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/fsm"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// BeginOptions are the options of Begin.
type BeginOptions struct {
	FS     vfs.FS
	Data   string // data directory of the new node; must be missing or empty
	NodeID string // ID of the new node; "" generates one
	Raft   string // host:port for other nodes; may change later

	SegmentSize int64 // segment size in bytes; 0 means 64 MiB

	// Own changes the owner of a path to the user that will run the node; see RestoreOptions.Own.
	Own func(path string) error
}

// Past is a historical event to import, with its original time. A schema registration event from another log registers
// that schema in the new log.
type Past struct {
	Event event.Event
	Time  int64 // Unix nanoseconds; must not precede the previous event's time
	Line  int   // line number in the input file, for errors
}

// PastError means that Begin rejected the event on the given input line.
type PastError struct {
	Line   int
	Reason string
}

func (e *PastError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Reason) }

// Begun is the result of Begin.
type Begun struct {
	NodeID    string `json:"node"`
	Log       string `json:"log"`       // id of the new log
	Position  uint64 `json:"position"`  // position of the last event
	Events    int    `json:"events"`    // number of events imported
	Duplicate int    `json:"duplicate"` // number of events skipped as duplicates of earlier input
	FirstTime string `json:"first_time"`
	LastTime  string `json:"last_time"`
}

const defaultSegmentSize = 64 << 20

// mostBegun is the batch size, in bytes, at which Begin applies its pending entries.
const mostBegun = 512 << 10

// Begin creates the data directory of a new single-node cluster whose log starts with historical events at their
// original times. The state machine applies the events, so the result is an ordinary log. Other nodes join with empty
// directories. The data is moved into place only on success. If an event is rejected, Begin returns a *PastError and
// creates no node.
func Begin(ctx context.Context, o BeginOptions, events iter.Seq2[Past, error]) (*Begun, error) {
	r := RestoreOptions{FS: o.FS, Data: o.Data, NodeID: o.NodeID, Raft: o.Raft, Own: o.Own}
	r.setDefaults()
	b := &begin{segmentSize: cmp.Or(o.SegmentSize, defaultSegmentSize)}
	node, err := r.create(ctx, func(d *datadir.Dir, images *snapshot.Images) (uint64, error) {
		err := b.fill(ctx, o.FS, d, images, events)
		return b.index, err
	})
	if errors.Is(err, datadir.ErrTaken) {
		return nil, fmt.Errorf("%w: a new log needs an empty directory", err)
	}
	if err != nil {
		return nil, err
	}
	b.done.NodeID = node
	return &b.done, nil
}

type begin struct {
	segmentSize int64
	machine     *fsm.Machine
	done        Begun

	index   uint64 // Raft index of the last entry
	last    int64  // time of the last event
	entries []*raft.Log
	lines   []int // input line number of each pending event
	size    int   // size of the pending commands in bytes

	commands [][]byte // encoded commands for the next Raft entry, which all have the timestamp b.last
}

// fill applies all events. Closing the machine makes them durable.
func (b *begin) fill(ctx context.Context, fs vfs.FS, d *datadir.Dir, images *snapshot.Images, events iter.Seq2[Past, error]) (err error) {
	b.machine, err = fsm.Open(fsm.Options{
		FS: fs, Images: images, Logger: slog.New(slog.NewTextHandler(io.Discard, nil)), OnBirth: d.SetLogID, RaiseVersion: d.RaiseMinVersion,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.machine.Close()) }()
	if err := b.machine.Cut(); err != nil {
		return err
	}
	for e, err := range events {
		if err == nil {
			err = ctx.Err()
		}
		if err == nil {
			err = b.add(&e)
		}
		if err != nil {
			return err
		}
	}
	if b.index == 0 {
		return errors.New("there are no events")
	}
	if err := b.apply(); err != nil {
		return err
	}
	_, b.done.Position = b.machine.Applied()
	b.done.Log, b.done.LastTime = b.machine.LogID(), event.FormatTime(b.last)
	return nil
}

// add queues an event. A Raft entry has a single timestamp, so only events with the same time share an entry.
func (b *begin) add(e *Past) error {
	switch {
	case b.index == 0:
		if err := b.create(e.Time); err != nil {
			return err
		}
	case e.Time < b.last:
		return &PastError{e.Line, fmt.Sprintf("its time %s is before that of the previous event, %s", event.FormatTime(e.Time), event.FormatTime(b.last))}
	}
	if e.Time != b.last || b.size >= mostBegun {
		b.close()
	}
	if b.size >= mostBegun {
		if err := b.apply(); err != nil {
			return err
		}
	}
	b.last = e.Time
	if IsSchema(&e.Event) {
		return b.register(e)
	}
	c := event.Command{Kind: event.KindAppend, Append: event.Append{Events: []event.Event{e.Event}}, Seed: event.NewSeed()}
	if err := b.check(&c.Append, e.Line); err != nil {
		return err
	}
	b.enqueue(&c, e.Line)
	return nil
}

func (b *begin) enqueue(c *event.Command, line int) {
	encoded := event.EncodeCommand(nil, c)
	b.commands = append(b.commands, encoded)
	b.lines = append(b.lines, line)
	b.size += len(encoded)
}

// check checks the data against the schemas that the new log has, as a node does before it proposes an append.
func (b *begin) check(a *event.Append, line int) error {
	e := &a.Events[0]
	if newest := b.machine.Catalog().Types().Newest(e.Type); e.Schema > newest && e.Schema != event.BeforeSchemas {
		return &PastError{line, fmt.Sprintf("it has schema %d of type %s, which is not registered before it: 'cairn read --all --raw -o json' and 'cairn export --full' of a whole log include its schemas", e.Schema, e.Type)}
	}
	refused, err := b.machine.CheckHistory(a)
	if refused == nil || err != nil {
		return err
	}
	reason := refused.Reason
	if v := refused.Violation; v != nil {
		reason = fmt.Sprintf("schema %d of type %s forbids %s: %s", v.Schema, v.Type, cmp.Or(v.Errors[0].Path, "its data"), v.Errors[0].Message)
	}
	return &PastError{line, reason}
}

// IsSchema reports whether an event registers a schema.
func IsSchema(e *event.Event) bool {
	return e.Stream == event.StreamTypes && e.Type == event.TypeSchemaRegistered
}

// register registers a schema. It is active for the next event, because the new log has no projections to wait for.
func (b *begin) register(e *Past) error {
	b.close()
	c := event.Command{Kind: event.KindSystem, Append: event.Append{Events: []event.Event{e.Event}}, Seed: event.NewSeed()}
	b.enqueue(&c, 0)
	err := b.apply()
	if refused, ok := errors.AsType[*PastError](err); ok && refused.Line == 0 {
		refused.Line = e.Line
	}
	return err
}

// create adds the first event of the log.
func (b *begin) create(time int64) error {
	c, err := event.SystemCommand(event.StreamLog, event.TypeLogCreated,
		event.LogCreated{LogID: event.NewID(), SegmentSize: b.segmentSize, ClusterVersion: event.ClusterVersionNewest})
	if err != nil {
		return err
	}
	b.last, b.done.FirstTime = time, event.FormatTime(time)
	b.enqueue(&c, 0)
	return b.apply() // apply now, because validation depends on the cluster version that this event sets
}

// close encodes the pending commands as a Raft entry.
func (b *begin) close() {
	if len(b.commands) > 0 {
		b.index++
		b.entries = append(b.entries, &raft.Log{Index: b.index, Term: firstTerm, Data: event.EncodeEntry(nil, b.last, b.commands)})
		b.commands = nil
	}
}

// apply applies the pending entries and checks their outcomes.
func (b *begin) apply() error {
	b.close()
	at := 0
	for _, answer := range b.machine.ApplyBatch(b.entries) {
		outcomes, ok := answer.([]event.Outcome)
		if !ok {
			return fmt.Errorf("apply events: %v", answer)
		}
		for _, o := range outcomes {
			line := b.lines[at]
			at++
			switch {
			case o.Code == event.Duplicate:
				b.done.Duplicate++
			case o.Code == event.IDReused:
				return &PastError{line, "an earlier, different event in its stream has the same id"}
			case !o.OK():
				return &PastError{line, fmt.Sprintf("it was refused (%d): %s", o.Code, o.Reason)}
			case line > 0:
				b.done.Events++
			}
		}
	}
	b.entries = b.entries[:0]
	b.lines = b.lines[:0]
	b.size = 0
	return nil
}
