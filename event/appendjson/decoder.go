package appendjson

import (
	"bytes"
	"unsafe"

	"cairn/event"
)

// Decoder decodes everything that one request writes. Hold is charged for the whole request, so nesting lists does
// not escape the memory budget. The zero Decoder is ready for use.
type Decoder struct {
	// Hold is optional. It is called with the memory of each decoded value, which can be a hundred times its JSON size. An
	// error stops the decoding.
	Hold func(bytes int) error
	// Format decodes one event. The default is event.DecodeNew.
	Format func(raw []byte) (event.Event, error)

	events  int  // number of events decoded so far
	isTimer bool // the events are those of an attached timer
}

// These are the sizes of decoded values in bytes, without their strings and payloads.
const (
	eventSize      = int(unsafe.Sizeof(event.Event{}))
	conditionSize  = int(unsafe.Sizeof(event.Condition{}))
	itemSize       = int(unsafe.Sizeof(event.QueryItem{}))
	settlementSize = int(unsafe.Sizeof(event.Settlement{}))
	textSize       = int(unsafe.Sizeof(""))
)

// maxTimerEvents is the most events that fit into the 64 KiB of a timer, because an encoded event has at least 14 bytes.
const maxTimerEvents = (64 << 10) / 14

var errLongTimer = &event.TooLargeError{Field: "events of a timer", Size: maxTimerEvents + 1, Limit: maxTimerEvents}

var errTooManyEvents = &event.TooLargeError{Field: "events of the whole request", Size: event.MaxAppendEvents + 1, Limit: event.MaxAppendEvents}

// Estimate returns the approximate memory of a decoded append, for callers that must reserve it before decoding. It
// counts each JSON object as an event, which is the largest kind of value.
func Estimate(body []byte) int {
	return len(body) + eventSize*min(bytes.Count(body, []byte("{")), event.MaxAppendEvents)
}

func (d *Decoder) hold(bytes int) error {
	if d.Hold == nil {
		return nil
	}
	return d.Hold(bytes)
}

// Event decodes one event.
func (d *Decoder) Event(raw []byte) (event.Event, error) {
	d.events++
	if d.isTimer && d.events > maxTimerEvents {
		return event.Event{}, errLongTimer
	}
	if d.events > event.MaxAppendEvents {
		return event.Event{}, errTooManyEvents
	}
	if err := d.hold(eventSize + len(raw)); err != nil {
		return event.Event{}, err
	}
	decode := d.Format
	if decode == nil {
		decode = event.DecodeNew
	}
	e, err := decode(raw)
	if err != nil {
		return e, err
	}
	return e, d.hold(textSize * cap(e.Tags))
}

// Events decodes an array of events. field is its name in errors.
func (d *Decoder) Events(field string, array []byte) ([]event.Event, error) {
	return DecodeArray(field, array, event.MaxAppendEvents, d.Event)
}

// Conditions decodes an array of append conditions. field is its name in errors.
func (d *Decoder) Conditions(field string, array []byte) ([]event.Condition, error) {
	return DecodeArray(field, array, event.MaxConditions, d.condition)
}

func (d *Decoder) condition(raw []byte) (event.Condition, error) {
	c, err := decodeCondition(raw)
	if err != nil {
		return c, err
	}
	texts := cap(c.Query.Streams)
	for _, item := range c.Query.Items {
		texts += cap(item.Types) + cap(item.Tags)
	}
	return c, d.hold(conditionSize + len(raw) + itemSize*cap(c.Query.Items) + textSize*texts)
}

func (d *Decoder) settlement(raw []byte) (event.Settlement, error) {
	if err := d.hold(settlementSize + len(raw)); err != nil {
		return event.Settlement{}, err
	}
	return event.DecodeSettlement(raw)
}
