package fsm

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"

	"cairn/event"
)

// withoutRecord returns e as a cluster version compares it with a retry: without the record of its decision. A command
// may be repeated by a release that has begun to record decisions, or whose query uses a type's new name.
func withoutRecord(e *event.Event, version uint32) *event.Event {
	if version < event.ClusterVersionRecordedRetries || !bytes.Contains(e.Meta, []byte(event.MetaDecidedOn)) {
		return e
	}
	var fields map[string]jsontext.Value
	err := json.Unmarshal(e.Meta, &fields)
	if err != nil || !isRecord(fields[event.MetaDecidedOn]) {
		return e
	}
	delete(fields, event.MetaDecidedOn)
	bare := *e
	bare.Meta, err = json.Marshal(fields, json.Deterministic(true))
	if err != nil {
		return e
	}
	return &bare
}

// isRecord distinguishes a record from an application's own field of the same name, such as a date.
func isRecord(v jsontext.Value) bool {
	var record struct {
		Streams []string       `json:"streams"`
		Query   jsontext.Value `json:"query"`
		Row     jsontext.Value `json:"row"`
	}
	err := json.Unmarshal(v, &record, json.RejectUnknownMembers(true))
	return err == nil && len(record.Streams)+len(record.Query)+len(record.Row) > 0
}
