package projections

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/feature/rows"
	"cairn/feature/rows/trial"
	"cairn/fsm/projection/schema"
)

// Projection definitions and schemas are tested against existing events before they are committed, because a commit
// cannot be undone.

// trySchema dry-runs a schema. Unless stopRows is set, it rejects a schema whose events a projection with guards could
// not apply, because that projection would then block appends.
func (s *Service) trySchema(ctx context.Context, own *ownSchema, typ string, number uint32, body []byte, stopRows bool) error {
	r, c, err := s.registration(ctx, typ, number, body)
	if err != nil {
		return err
	}
	faults, err := trial.Schema(ctx, s.Reads, &c.Append.Events[0], r)
	if err == nil {
		err = own.sift(ctx, &faults)
	}
	if err != nil {
		return err
	}
	if path, why := refusalOf(&faults); why != "" && !stopRows {
		return &schema.Error{Path: path, Message: why}
	}
	return nil
}

// refusalOf returns the field of a schema registration that is at fault and the reason, or empty strings if the dry run
// passed.
func refusalOf(faults *trial.SchemaFaults) (path, why string) {
	if len(faults.Stops) > 0 {
		var texts []string
		for _, name := range slices.Sorted(maps.Keys(faults.Stops)) {
			for _, row := range faults.Stops[name] {
				texts = append(texts, "projection "+name+", "+rowText(api.FailedRow(row)))
			}
		}
		return "upcast", fmt.Sprintf("it would stop rows of projections with guards, which then accept no more events: %s. Define the projections so that they "+
			"fold both schema versions, or fix the upcast; with stop_rows it is registered anyway", someOf(texts))
	}
	if failed := faults.Examples; len(failed) > 0 {
		return "examples", fmt.Sprintf("projection %s has guards and can't fold the new schema version, so it would refuse every such event: %s. Define the "+
			"projection so that it folds both versions; with stop_rows the schema is registered anyway", failed[0].Key, failed[0].Reason)
	}
	return "", ""
}

// previewSchema reports the effect of a schema without registering it. It returns an error if the schema is invalid.
func (s *Service) previewSchema(ctx context.Context, own *ownSchema, typ string, number uint32, body []byte) (*api.SchemaTrial, error) {
	r, c, err := s.registration(ctx, typ, number, body)
	if err != nil {
		return nil, err
	}
	answer := &api.SchemaTrial{Type: typ, Number: number}
	exists, err := s.checkRegistration(r)
	if err != nil {
		return nil, err
	}
	if exists {
		return answer, nil
	}
	t, err := trial.PreviewSchema(ctx, s.Reads, &c.Append.Events[0], r)
	if err == nil {
		err = own.sift(ctx, &t.Faults)
	}
	if err != nil {
		return nil, err
	}
	answer.Tried, answer.Readers = t.Tried, s.Readers.Of(typ)
	_, answer.Refusal = refusalOf(&t.Faults)
	for _, e := range t.Unreadable {
		answer.Unreadable = append(answer.Unreadable, api.UnreadEvent{Stream: e.Key, Position: e.Position, Reason: e.Reason})
	}
	for _, row := range t.Stops {
		answer.Stops = append(answer.Stops, api.StoppedRow{Projection: row.Projection, Guarding: row.Guarding, FailedRow: api.FailedRow(row.FailedRow)})
	}
	for _, f := range t.Examples {
		answer.Examples = append(answer.Examples, api.FailedExample{Projection: f.Key, Reason: f.Reason})
	}
	for _, e := range t.Refused {
		answer.Refused = append(answer.Refused, api.RefusedEvent(e))
	}
	for _, p := range t.Changed {
		answer.Changed = append(answer.Changed, api.ChangedValues{Projection: p.Key, Position: p.Position, Reason: p.Reason})
	}
	for _, w := range t.Writers {
		answer.Writers = append(answer.Writers, api.SchemaWriter(w))
	}
	if u := t.Unnamed; u != nil {
		answer.Unnamed = &api.UnnamedRead{Stream: u.Stream, Position: u.Position, Type: u.Type, Before: u.Before, After: u.After, Reason: u.Reason}
	}
	own.siftPreview(answer)
	return answer, nil
}

// shownFailures is the default maximum number of failed rows listed in a response.
const shownFailures = 10

func failedRows(rows []rows.FailedRow) (list []api.FailedRow) {
	for _, r := range rows {
		list = append(list, api.FailedRow(r))
	}
	return list
}

func rowText(f api.FailedRow) string {
	return fmt.Sprintf("row %q at position %d: %s", f.Key, f.Position, f.Reason)
}

// someOf joins the first five texts and adds a count of the rest.
func someOf(texts []string) string {
	const most = 5
	if len(texts) <= most {
		return strings.Join(texts, "; ")
	}
	return fmt.Sprintf("%s; and %d more", strings.Join(texts[:most], "; "), len(texts)-most)
}
