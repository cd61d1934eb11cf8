package client

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/event/appendjson"
)

// Record returns a copy of events with d's selection in their metadata, if c has Config.RecordDecisions. Otherwise, or
// if c is nil, it returns events. [Decide] does this itself; use Record together with [LoadWithConditions].
func (d Decider[S]) Record(c *Client, events []event.Event) ([]event.Event, error) {
	if c == nil || !c.cfg.RecordDecisions {
		return events, nil
	}
	return d.record(events)
}

// record returns a copy of events with d's selection in their metadata.
func (d Decider[S]) record(events []event.Event) ([]event.Event, error) {
	record, err := d.selection()
	if err != nil {
		return nil, fmt.Errorf("record the decision: %w", err)
	}

	events = slices.Clone(events)
	for i := range events {
		events[i].Meta, err = withRecord(events[i].Meta, record)
		if err != nil {
			return nil, fmt.Errorf("record the decision: the Meta of event %d: %w", i, err)
		}
	}
	return events, nil
}

// selection returns the value of event.MetaDecidedOn.
func (d Decider[S]) selection() (jsontext.Value, error) {
	fields := map[string]any{}
	if d.Row != (RowKey{}) {
		fields["row"] = map[string]string{"projection": d.Row.Projection, "key": d.Row.Key}
	} else if len(d.Streams) > 0 {
		fields["streams"] = d.Streams
	}
	query, err := encodeQuery(d.Query)
	if err != nil {
		return nil, err
	}
	if query != nil {
		fields["query"] = query
	}
	return json.Marshal(fields, json.Deterministic(true))
}

// encodeQuery returns nil for the zero query.
func encodeQuery(q event.Query) (jsontext.Value, error) {
	if q.IsZero() {
		return nil, nil
	}
	var w appendjson.Encoder
	w.Query(q)
	return w.B, w.Err
}

// withRecord adds a record to metadata. It replaces one that was copied from another event.
func withRecord(meta []byte, record jsontext.Value) ([]byte, error) {
	var fields map[string]jsontext.Value
	if len(meta) > 0 {
		if err := json.Unmarshal(meta, &fields); err != nil {
			return nil, fmt.Errorf("must be a JSON object: %w", err)
		}
	}
	if fields == nil {
		fields = map[string]jsontext.Value{}
	}
	if existing, ok := fields[event.MetaDecidedOn]; ok && !isRecord(existing) {
		return nil, fmt.Errorf("RecordDecisions and AppendOn would overwrite its field %q: rename the field", event.MetaDecidedOn)
	}
	fields[event.MetaDecidedOn] = record
	return json.Marshal(fields, json.Deterministic(true))
}

// isRecord distinguishes a record from an application's own field of the same name, such as a date.
func isRecord(v jsontext.Value) bool {
	var record struct {
		Streams []string       `json:"streams"`
		Query   map[string]any `json:"query"`
		Row     map[string]any `json:"row"`
	}
	err := json.Unmarshal(v, &record, json.RejectUnknownMembers(true))
	return err == nil && (record.Streams != nil || record.Query != nil || record.Row != nil)
}
