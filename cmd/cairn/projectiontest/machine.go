package projectiontest

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/client/api"
	"cairn/cmd/cairn/definitions"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/projection/schema"
	"cairn/snapshot"
)

// logID is constant, so that generated event IDs are the same in every run.
const logID = "00000000-0000-7000-8000-000000000001"

// machine is the server's state machine in memory. It applies commands directly, without Raft.
type machine struct{ *fsm.Machine }

func openMachine() (*machine, error) {
	fs := vfs.NewMem()
	if err := errors.Join(snapshot.MakeDir(fs, "logs", 0o700), snapshot.CreateImages(fs, "logs/main")); err != nil {
		return nil, err
	}
	images, err := snapshot.OpenImages(fs, "logs/main", "snapshots")
	if err != nil {
		return nil, err
	}
	m, err := fsm.Open(fsm.Options{FS: fs, Images: images, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, err
	}
	if err := m.Cut(); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return &machine{m}, nil
}

func (m *machine) head() uint64 {
	_, position := m.Applied()
	return position
}

// apply applies a command at a time in Unix nanoseconds, and returns the reason if the command is rejected.
func (m *machine) apply(at int64, c *event.Command) (reason string, err error) {
	index, _ := m.Applied()
	entry := event.EncodeEntry(nil, at, [][]byte{event.EncodeCommand(nil, c)})
	switch result := m.Apply(&raft.Log{Index: index + 1, Term: 1, Data: entry}).(type) {
	case []event.Outcome:
		return reasonOf(&result[0]), nil
	case error:
		return "", result
	}
	return "", fsm.ErrClosed
}

// commit applies the result of a function that builds a system command. Its time precedes that of every test event.
func (m *machine) commit(c event.Command, err error) error {
	if err != nil {
		return err
	}
	reason, err := m.apply(1, &c)
	if reason != "" {
		return errors.New(reason)
	}
	return err
}

// install creates the log and activates the schemas and projections. There are no events yet, so nothing needs a build.
func (m *machine) install(set *definitions.Set) error {
	created := event.LogCreated{LogID: logID, SegmentSize: 64 << 20, ClusterVersion: event.ClusterVersionNewest}
	if err := m.commit(event.SystemCommand(event.StreamLog, event.TypeLogCreated, created)); err != nil {
		return err
	}
	for _, d := range set.Schemas {
		if err := m.register(d.Registration); err != nil {
			return fmt.Errorf("%s: %w", d.Source, err)
		}
	}
	for _, d := range set.Projections {
		err := m.commit(rows.DefineCommand(m.Machine, d.Name, d.JSON))
		if _, next := m.Catalog().Find(d.Name); err == nil && next != nil {
			err = m.commit(rows.LiveCommand(next, m.head()))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", d.Source, err)
		}
	}
	return nil
}

func (m *machine) register(r schema.Registration) error {
	if err := rows.PrepareSchema(m.Machine, &r); err != nil {
		return err
	}
	if _, err := m.Catalog().Coming().With(&r); err != nil {
		return err
	}
	if err := r.CheckFormats(); err != nil {
		return err
	}
	if err := m.commit(event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, r.Event())); err != nil {
		return err
	}
	if pending, _, _ := m.Catalog().Pending(); pending != nil {
		return m.commit(rows.SchemaLiveCommand(pending, m.head(), nil, nil))
	}
	return nil
}

// append validates and appends events atomically, as a leader does, and returns the reason if they are rejected.
func (m *machine) append(ctx context.Context, events []event.Event) (reason string, err error) {
	a := event.Append{Events: slices.Clone(events)}
	if err := a.Check(); err != nil {
		return "", err
	}
	refused, err := m.Check(&a)
	if refused == nil && err == nil {
		_, refused, err = m.Precheck(ctx, &a)
	}
	if err != nil {
		return "", err
	}
	if refused != nil {
		return reasonOf(refused), nil
	}
	return m.apply(events[0].Time, &event.Command{Kind: event.KindAppend, Append: a})
}

// reasonOf returns why a command was rejected, or "" if it was accepted.
func reasonOf(o *event.Outcome) string {
	switch g, v := o.Guard, o.Violation; {
	case o.OK():
		return ""
	case o.Code == event.GuardFailed:
		return fmt.Sprintf("projection %s, row %s: %s (not true: %s)", g.Projection, g.Key, g.Message, g.Rule)
	case o.Code == event.FoldFailed:
		return fmt.Sprintf("projection %s, row %s: %s", g.Projection, g.Key, g.Message)
	case o.Code == event.SchemaViolation:
		return (&schema.Violation{Type: v.Type, Schema: v.Schema, Errors: v.Errors}).Error()
	case o.Code == event.IDReused:
		return o.ReusedID() + " is already in use"
	}
	return cmp.Or(o.Reason, fmt.Sprintf("outcome %d", o.Code))
}

// failures returns the stopped rows of a projection once it has processed all events.
func (m *machine) failures(ctx context.Context, name string) ([]api.FailedRow, error) {
	g := m.Catalog().Newest(name)
	if err := m.Folds().WaitFolded(ctx, g, m.head()); err != nil {
		return nil, err
	}
	failed, _, _, err := rows.Failures(m.Machine, g, math.MaxInt)
	return failed, err
}

// states returns the state of each row by key. A row that stopped at its first event has none.
func (m *machine) states(ctx context.Context, name string) (map[string]jsontext.Value, error) {
	states := map[string]jsontext.Value{}
	reader := rows.NewReader(m.Machine)
	q := rows.Query{Limit: 100, Bytes: math.MaxInt}
	for {
		page, err := reader.Rows(ctx, name, q, m.head())
		for _, s := range page.Rows {
			if s.Row.Events > 0 {
				states[s.Key] = s.Row.State
			}
		}
		if err != nil || !page.More {
			return states, err
		}
		q.After = page.Next
	}
}
