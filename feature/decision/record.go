package decision

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"

	"cairn/event"
	"cairn/event/appendjson"
)

// record is the selection of a decision, as event.MetaDecidedOn describes it.
type record struct {
	text    jsontext.Value // nil if the author recorded none
	streams []string
	query   *event.Query
	row     rowKey
}

type rowKey struct {
	Projection string `json:"projection"`
	Key        string `json:"key"`
}

// recordOf returns the record of e, or one that selects e's stream. An invalid record counts as none, because
// applications may use the field for another purpose.
func recordOf(e *event.Event) record {
	fallback := record{streams: []string{e.Stream}}
	var meta map[string]jsontext.Value
	if err := json.Unmarshal(e.Meta, &meta); err != nil {
		return fallback
	}
	r := record{text: meta[event.MetaDecidedOn]}
	if err := event.DecodeObject(r.text, r.decodeField); err != nil || !r.isValid() {
		return fallback
	}
	return r
}

func (r *record) decodeField(name string, d *event.Decoder) error {
	switch name {
	case "streams":
		return d.Texts(&r.streams, event.MaxConditions)
	case "query":
		q, err := appendjson.DecodeQuery(d)
		err = errors.Join(err, q.Check())
		if q.IsZero() { // as a filter, it would include system events
			q.Items = []event.QueryItem{{}}
		}
		r.query = &q
		return err
	case "row":
		raw, err := d.Raw()
		if err != nil {
			return err
		}
		return json.Unmarshal(raw, &r.row)
	}
	return event.ErrUnknownMember
}

// isValid reports whether r selects either one row or events, but not both, and whether its names are valid.
func (r *record) isValid() bool {
	hasEvents := len(r.streams) > 0 || r.query != nil
	if r.row != (rowKey{}) {
		return !hasEvents && r.row.Projection != "" && event.CheckStreamName(r.row.Key) == nil
	}
	for _, stream := range r.streams {
		if event.CheckStreamName(stream) != nil {
			return false
		}
	}
	return hasEvents
}
