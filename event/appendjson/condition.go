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
	if c.HasQuery() {
		w.Raw(`{"query":`)
		w.Query(c.Query)
	} else {
		w.Raw(`{"stream":`)
		w.text(c.Stream)
	}
	switch c.Kind {
	case event.NoMatch:
		w.Raw(`,"after":`)
		w.numberIn(c.After, c.Log)
	case event.UnchangedSince, event.NoLaterEvents:
		if !c.HasQuery() && !c.Query.IsZero() { // the node rejects this, instead of the query being ignored
			w.Raw(`,"query":`)
			w.Query(c.Query)
		}
		w.Member("projection", c.Projection)
		if c.Kind == event.NoLaterEvents {
			w.Raw(`,"no_later_events":true`)
			break
		}
		w.Raw(`,"basis":`)
		w.numberIn(c.After, c.Log)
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

// decodeCondition decodes an append condition: an expected version, an existence check, a query, a basis or
// no_later_events.
func decodeCondition(raw []byte) (event.Condition, error) {
	var c event.Condition
	var exists, noLater bool
	type members struct{ stream, version, exists, query, after, basis, projection, noLater bool }
	var has members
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
		case "basis":
			has.basis = true
			return d.Place(&c.After, &c.Log)
		case "no_later_events":
			has.noLater = true
			return d.Bool(&noLater)
		case "projection":
			has.projection = true
			return d.Text(&c.Projection)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return c, err
	}
	switch has {
	case members{stream: true, version: true}:
		c.Kind = event.StreamAtVersion
	case members{stream: true, exists: true}:
		c.Kind = event.StreamMissing
		if exists {
			c.Kind = event.StreamExists
		}
	case members{query: true}, members{query: true, after: true}:
		c.Kind = event.NoMatch
	case members{query: true, basis: true}, members{stream: true, basis: true}, members{stream: true, projection: true, basis: true}:
		c.Kind = event.UnchangedSince
	case members{query: true, noLater: true}, members{stream: true, noLater: true}:
		c.Kind = event.NoLaterEvents
		if !noLater {
			return c, &event.InvalidError{Field: "no_later_events", Reason: "must be true: omit the condition instead"}
		}
	default:
		return c, &event.InvalidError{Field: "body", Reason: "must be stream and version, or stream and exists, or query and after, " +
			"or basis or no_later_events with either stream or query"}
	}
	if has.stream && c.HasQuery() { // the condition would apply to all events
		return c, &event.InvalidError{Field: "stream", Reason: "must not be empty"}
	}
	return c, nil
}
