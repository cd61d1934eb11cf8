package client

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"slices"
	"strconv"
	"strings"

	"cairn/event"
	"cairn/event/appendjson"
)

// LoadRead is like [Load], but returns the read instead of its position. Use it if deciding is slow or has side effects,
// as a call to a language model does, and pass the read to [Client.AppendOn] afterwards.
//
// A read is a string that identifies the selection and the moment at which it was loaded. It contains no event data and
// grants no permission. Any client of the cluster can use it, in any process or language. d.Row is not supported.
func LoadRead[S any](ctx context.Context, c *Client, d Decider[S]) (state S, read string, err error) {
	if d.Row != (RowKey{}) {
		return state, "", errors.New("LoadRead selects events: set Streams or Query instead of Row")
	}
	r, err := newDeciding(c, d)
	if err != nil {
		return state, "", err
	}
	if err := r.read(ctx); err != nil {
		return state, "", err
	}
	read, err = r.model.encode()
	return r.made.State, read, err
}

// AppendOn commits w only if no event that the read selects has been appended, erased, deleted or upcast since, and
// records the selection in the metadata of the new events. read is from [LoadRead] or [Client.Missed]. Events without a
// stream go to the first selected stream. It requires cluster version 9.
//
// The options are [IdempotencyKey] and [Settles]. A repeated append with the same key or event IDs returns
// Result.Duplicate, although the first one has changed the selection. From cluster version 12, a key stores only one
// answer for a selection: other events fail with [CodeIDReused], even in other streams.
//
// If the selection has changed, the error has [CodeConditionFailed], and [Client.Missed] returns the new events. If a
// restore has lost the read's position, it satisfies [IsLogChanged]. The other errors are those of [Client.Append].
func (c *Client) AppendOn(ctx context.Context, read string, w Writes, options ...AppendOption) (Result, error) {
	var o appendOptions
	for _, option := range options {
		option(&o)
	}
	switch {
	case o.condition.Kind != 0 || o.log != "":
		return Result{}, invalidRequest("AppendOn takes its conditions from the read: pass only IdempotencyKey and Settles")
	case o.hasKey && o.key == "":
		return Result{}, invalidRequest("the idempotency key must not be empty")
	}
	m, err := c.modelOf(read)
	if err != nil {
		return Result{}, err
	}
	selection := Decider[struct{}]{Query: m.query}
	for _, s := range m.streams {
		selection.Streams = append(selection.Streams, s.Stream)
	}
	if w, err = w.addressed(selection.Streams); err != nil {
		return Result{}, err
	}
	if w.Events, err = selection.record(w.Events); err != nil {
		return Result{}, err
	}

	a := m.appendCall() // it names no log, because the conditions do
	for _, d := range o.answers {
		if _, err := c.history.logFor(d.Log, d.Fence, true /* write */); err != nil {
			return Result{}, err
		}
		a.Settles = append(a.Settles, d.Settlement())
	}
	switch {
	case o.hasKey && haveIDs(w.Events):
		a.Key = o.key
	case o.hasKey:
		for i := range w.Events { // record has copied them
			if w.Events[i].ID == "" {
				w.Events[i].ID = keyedID(o.key, i)
			}
		}
	case len(o.answers) == 1:
		w = w.answering(o.answers[0])
	}
	a.Events, a.ids = withIDs(w.Events)
	a.changeTimers(w.Timers, w.CancelTimers)
	if o.hasKey {
		ctx = appendjson.Answering(ctx, o.key, "")
	}
	return c.append(ctx, a)
}

// Missed returns the selected events that were appended since a read, in log order, and a new read that includes them.
//
// If selected events were erased, deleted or upcast, or the log was restored, new events do not describe the change. The
// error then has [CodeConditionFailed] or satisfies [IsLogChanged], and the caller must load the state again.
func (c *Client) Missed(ctx context.Context, read string) (events []event.Event, next string, err error) {
	m, err := c.modelOf(read)
	if err != nil {
		return nil, "", err
	}
	err = m.read(c.withoutSession(ctx), func(e *event.Event) error {
		events = append(events, *e)
		return nil
	})
	if errors.Is(err, errStale) || IsDeleted(err) {
		return nil, "", staleProblem("since the read, or the log was restored: load the state again")
	}
	if err != nil {
		return nil, "", err
	}
	next, err = m.encode()
	return events, next, err
}

// readForm is the JSON encoding of a read, which all clients share.
type readForm struct {
	Basis    string         `json:"basis"`
	Streams  []string       `json:"streams"`
	Versions []uint64       `json:"versions"` // of Streams
	Query    jsontext.Value `json:"query,omitzero"`
}

// encode returns the last read of m.
func (m *model) encode() (string, error) {
	form := readForm{Basis: strconv.FormatUint(m.position, 10) + "@" + m.log}
	for _, s := range m.streams {
		form.Streams = append(form.Streams, s.Stream)
		form.Versions = append(form.Versions, s.Version)
	}
	var err error
	if form.Query, err = encodeQuery(m.query); err != nil {
		return "", err
	}
	text, err := json.Marshal(&form)
	return string(text), err
}

// modelOf returns a model that continues a read.
func (c *Client) modelOf(read string) (*model, error) {
	invalid := invalidRequest("%.40q is not a read: pass the result of LoadRead or Missed unchanged", read)
	var form readForm
	if json.Unmarshal([]byte(read), &form, json.RejectUnknownMembers(true)) != nil {
		return nil, invalid
	}
	digits, log, _ := strings.Cut(form.Basis, "@")
	position, err := strconv.ParseUint(digits, 10, 64)
	if err != nil || position == 0 || log == "" || len(form.Versions) != len(form.Streams) || slices.Contains(form.Streams, "") {
		return nil, invalid
	}

	m := &model{c: c, cursor: cursor{position: position, log: log, basis: form.Basis}}
	for i, stream := range form.Streams {
		m.streams = append(m.streams, event.StreamVersion{Stream: stream, Version: form.Versions[i]})
	}
	if form.Query != nil {
		err = event.DecodeObject([]byte(read), func(name string, d *event.Decoder) (err error) {
			if name == "query" {
				m.query, err = appendjson.DecodeQuery(d)
			} else {
				_, err = d.Raw()
			}
			return err
		})
	}
	if err != nil || m.sources() == 0 {
		return nil, invalid
	}
	return m, nil
}
