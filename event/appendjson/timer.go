package appendjson

import (
	"encoding/json/jsontext"
	"time"

	"cairn/event"
)

// Write is an append together with the timers that it sets and cancels. All of it commits, or nothing.
type Write struct {
	Append       event.Append
	Timers       []Timer
	CancelTimers []string // timer IDs
}

// HasTimers reports whether w sets or cancels any timer.
func (w *Write) HasTimers() bool { return len(w.Timers)+len(w.CancelTimers) > 0 }

// Timer is a request for a scheduled append.
type Timer struct {
	Append event.Append
	At     time.Time
	In     time.Duration // the delay, if At is zero
	Key    string        // optional; determines the timer's ID
}

// WriteMembers is like Members, and also encodes the timers.
func (w *Encoder) WriteMembers(write *Write) {
	w.Members(&write.Append)
	if len(write.Timers) > 0 {
		w.Raw(`,"timers":`)
		list(w, write.Timers, w.timer)
	}
	if len(write.CancelTimers) > 0 {
		w.Raw(`,"cancel_timers":`)
		w.texts(write.CancelTimers)
	}
}

func (w *Encoder) timer(t *Timer) {
	w.Raw("{")
	w.Members(&t.Append)
	if t.At.IsZero() {
		w.Member("in", max(t.In, 0).String())
	} else {
		w.Member("at", t.At.UTC().Format(time.RFC3339Nano))
	}
	w.Member("key", t.Key)
	w.Raw("}")
}

// Write decodes an append with "timers" and "cancel_timers". It calls other for any further field, or rejects the field
// if other is nil.
func (d *Decoder) Write(body []byte, other func(name string, raw []byte) error) (w Write, err error) {
	var hasTimers, hasCancels bool
	w.Append, err = d.Append(body, func(name string, raw []byte) (err error) {
		switch {
		case name == "timers" && hasTimers, name == "cancel_timers" && hasCancels:
			err = Twice(name)
		case name == "timers":
			hasTimers = true
			w.Timers, err = d.Timers(name, raw)
		case name == "cancel_timers":
			hasCancels = true
			w.CancelTimers, err = DecodeArray(name, raw, event.MaxAppendTimers, decodeTimerID)
		case other == nil:
			err = Unknown(name, "events, conditions, settles, timers and cancel_timers")
		default:
			err = other(name, raw)
		}
		return err
	})
	return w, err
}

// Timers decodes an array of timers. field is its name in errors.
func (d *Decoder) Timers(field string, array []byte) ([]Timer, error) {
	return DecodeArray(field, array, event.MaxAppendTimers, d.timer)
}

func (d *Decoder) timer(body []byte) (t Timer, err error) {
	var due Due
	own := Decoder{Hold: d.Hold, Format: d.Format, isTimer: true} // its events do not count towards the limit of the append
	t.Append, err = own.Append(body, func(name string, raw []byte) error {
		switch name {
		case "at", "in":
			return due.Decode(name, raw)
		case "key":
			return DecodeName(name, raw, &t.Key)
		}
		return Unknown(name, "events, conditions, at, in and key")
	})
	if err == nil && !due.Given {
		err = &event.InvalidError{Field: "at", Reason: `is missing: a timer requires "at" or "in"`}
	}
	t.At, t.In = due.At, due.In
	return t, err
}

// Due collects the fields "at" and "in", of which a request may have one.
type Due struct {
	At    time.Time
	In    time.Duration
	Given bool
}

// Decode decodes the field "at" or "in".
func (d *Due) Decode(name string, raw []byte) error {
	if d.Given {
		return &event.InvalidError{Field: name, Reason: `can't be combined with another "at" or "in": send only one of them`}
	}
	d.Given = true
	text, err := jsontext.AppendUnquote(nil, raw)
	if err != nil {
		return &event.InvalidError{Field: name, Reason: "must be a string"}
	}

	if name == "at" {
		at, ok := event.RFC3339(string(text))
		if !ok {
			return &event.InvalidError{Field: name, Reason: "must be a time such as 2027-01-31T09:30:00Z (RFC 3339)"}
		}
		d.At = at
		return nil
	}

	d.In, err = event.ParseDuration(string(text))
	if err != nil || d.In < 0 {
		return &event.InvalidError{Field: name, Reason: `must be a duration such as "90s", "15m" or "2d"`}
	}
	return nil
}

// DecodeName decodes a field that must be a non-empty string and may appear once.
func DecodeName(name string, raw []byte, to *string) error {
	if *to != "" {
		return Twice(name)
	}
	text, err := jsontext.AppendUnquote(nil, raw)
	if err != nil || len(text) == 0 {
		return &event.InvalidError{Field: name, Reason: "must be a non-empty string"}
	}
	*to = string(text)
	return nil
}

func decodeTimerID(raw []byte) (id string, err error) {
	err = DecodeName("body", raw, &id)
	return id, err
}
