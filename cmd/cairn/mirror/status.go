package mirror

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/words"
)

// Status is the replication status of a mirrored table.
type Status struct {
	Table      string    `json:"table"`
	Projection string    `json:"projection"`
	State      string    `json:"state"`
	Reason     string    `json:"reason,omitzero"`   // why it is not complete
	Position   uint64    `json:"position,omitzero"` // the table's log position when the status changed; zero if unknown
	Since      time.Time `json:"since"`
}

const (
	StateComplete   = "complete"   // the table contains all data of the projection
	StateIncomplete = "incomplete" // updates continue, but rows have stopped or a column has lost values
	StateWaiting    = "waiting"    // the mirror is retrying after a possibly transient error
	StateStopped    = "stopped"    // manual intervention is required
)

// statusTable stores each mirrored table's status for users to query. Mirroring works without it.
const statusTable = "cairn_tables"

// IncompleteError reports that a table has caught up, but has stopped rows or has lost values.
type IncompleteError struct{ Table, Reason string }

func (e *IncompleteError) Error() string { return "table " + e.Table + " is incomplete: " + e.Reason }

// setStatus stores and reports the table's status if it has changed.
func (m *Mirror) setStatus(ctx context.Context, state, reason string, position uint64) {
	isSame := m.status.State == state && m.status.Reason == reason
	if isSame && !m.statusPending {
		return
	}
	if !isSame {
		m.status = Status{TableName(m.Projection), m.Projection, state, reason, position, time.Now().UTC()}
	}
	err := m.storeStatus(ctx)
	m.statusPending = err != nil && !isRefusal(err)
	if err != nil && !m.statusPending && !m.statusWarned {
		m.statusWarned = true
		m.Logf("table %s: its state is not in table %s: %v", m.status.Table, statusTable, err)
	}
	if !isSame && m.Changed != nil {
		m.Changed(m.status)
	}
}

// storeStatus writes the status, using the table's connection if it is open, because the database user may be at its
// connection limit.
func (m *Mirror) storeStatus(ctx context.Context) error {
	var q querier = m.Database
	if m.conn != nil {
		q = m.conn
	}
	s := &m.status
	name := literal(s.Table)
	state := literal(s.State)
	reason := literal(strings.ReplaceAll(s.Reason, "\x00", ""))
	since := literal(s.Since.Format(time.RFC3339))
	if !m.opened { // best effort: the status table may not exist, and creating it may be forbidden
		_ = execute(ctx, q, "UPDATE "+statusTable+" SET state = "+state+", reason = "+reason+", since = "+since+" WHERE name = "+name)
		return nil
	}

	values := []string{name, literal(s.Projection), state, reason, since}
	upsert := "INSERT INTO " + statusTable + " (name, projection, state, reason, since) VALUES (" + strings.Join(values, ", ") + ") ON CONFLICT (name) DO UPDATE SET " +
		"projection = excluded.projection, state = excluded.state, reason = excluded.reason, since = excluded.since"
	if execute(ctx, q, upsert) == nil {
		return nil
	}
	createErr := execute(ctx, q, "CREATE TABLE "+statusTable+" (name VARCHAR(63) NOT NULL PRIMARY KEY, projection VARCHAR(64) NOT NULL, state VARCHAR(20) NOT NULL, reason TEXT NOT NULL, since VARCHAR(40) NOT NULL)")
	if err := execute(ctx, q, upsert); err != nil { // another mirror may have created the table
		return errors.Join(createErr, err)
	}
	return nil
}

// updateStatus sets the status to complete or incomplete. lost describes the values that a full comparison removed.
func (m *Mirror) updateStatus(ctx context.Context, at client.Checkpoint, lost []string) error {
	p, err := m.Client.Projection(ctx, m.Projection)
	if err != nil {
		return err
	}
	missing := strings.Join(append(lost, stoppedRows(&p)...), "; ")
	if missing == "" {
		m.setStatus(ctx, StateComplete, "", at.Position)
		return nil
	}
	if missing != m.status.Reason && !m.once { // in once mode, Run returns this as an error instead
		m.Logf("table %s: %s", TableName(m.Projection), missing)
	}
	m.setStatus(ctx, StateIncomplete, missing, at.Position)
	return nil
}

// stoppedRows describes the rows of a projection that have stopped.
func stoppedRows(p *client.Projection) (texts []string) {
	const most = 3
	if p.Rows.Failed == 0 {
		return nil
	}
	text := words.Plural(p.Rows.Failed-p.Rows.Unkeyed, "row has", "rows have") + " stopped, without later changes"
	if p.Rows.Failed == p.Rows.Unkeyed {
		text = words.Plural(p.Rows.Unkeyed, "event belongs", "events belong") + " to an unknown row"
	}
	if len(p.Failures) > 0 {
		var keys []string
		for _, f := range p.Failures[:min(most, len(p.Failures))] {
			keys = append(keys, strconv.Quote(f.Key))
		}
		first := p.Failures[0]
		text += fmt.Sprintf(", such as %s: the event at position %d can't be folded (%s)", strings.Join(keys, ", "), first.Position, first.Reason)
	}
	return []string{text + fmt.Sprintf("; see 'cairn projection status %s'", p.Name)}
}
