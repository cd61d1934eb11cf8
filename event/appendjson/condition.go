package appendjson

import (
	"fmt"
	"strconv"

	"cairn/event"
)

// conditions writes a comma and the "conditions" field, unless all is empty.
func (w *Encoder) conditions(all []event.Condition) {
	if len(all) > 0 {
		w.Raw(`,"conditions":`)
		list(w, all, w.condition)
	}
}

func (w *Encoder) condition(c *event.Condition) {
	if c.Kind == event.NoMatch {
		w.Raw(`{"query":`)
		w.Query(c.Query)
		w.Raw(`,"after":`)
		w.numberIn(c.After, c.Log)
		w.Raw("}")
		return
	}
	w.Raw(`{"stream":`)
	w.text(c.Stream)
	switch c.Kind {
	case event.StreamAtVersion:
		w.Raw(`,"version":`)
		w.numberIn(c.Version, c.Log)
	case event.StreamExists:
		w.Raw(`,"exists":true`)
	case event.StreamMissing:
		w.Raw(`,"exists":false`)
	default:
		if w.Err == nil {
			w.Err = fmt.Errorf("condition of unknown kind %d", c.Kind)
		}
	}
	w.Raw("}")
}

// numberIn writes a position or version, as the string "n@log" if log is not empty.
func (w *Encoder) numberIn(n uint64, log string) {
	if log == "" {
		w.Number(n)
		return
	}
	w.text(strconv.FormatUint(n, 10) + "@" + log)
}

// decodeCondition decodes an append condition: an expected version, an existence check or a query.
func decodeCondition(raw []byte) (event.Condition, error) {
	var c event.Condition
	var exists bool
	var has struct{ stream, version, exists, query, after bool }
	err := event.DecodeObject(raw, func(name string, d *event.Decoder) (err error) {
		switch name {
		case "stream":
			has.stream = true
			return d.Text(&c.Stream)
		case "version":
			has.version = true
			return d.Place(&c.Version, &c.Log)
		case "exists":
			has.exists = true
			return d.Bool(&exists)
		case "query":
			has.query = true
			c.Query, err = DecodeQuery(d)
			return err
		case "after":
			has.after = true
			return d.Place(&c.After, &c.Log)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return c, err
	}
	switch {
	case has.stream && has.version && !has.exists && !has.query && !has.after:
		c.Kind = event.StreamAtVersion
	case has.stream && has.exists && !has.version && !has.query && !has.after:
		c.Kind = event.StreamMissing
		if exists {
			c.Kind = event.StreamExists
		}
	case has.query && !has.stream && !has.version && !has.exists:
		c.Kind = event.NoMatch
	default:
		return c, &event.InvalidError{Field: "body", Reason: "must be stream and version, or stream and exists, or query and after"}
	}
	return c, nil
}
