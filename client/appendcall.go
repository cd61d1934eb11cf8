package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/event"
	"cairn/event/appendjson"
)

// appendCall is an append, either to one stream with options or to several streams with conditions.
// It is sent as a line on a shared connection, or as a request of its own.
type appendCall struct {
	event.Append
	stream   string
	options  *appendOptions // nil = the events name their streams
	log      string         // as in call
	position uint64         // as in call
	ids      []string       // of the events; nil = the server makes them of the idempotency key
}

// append appends. If that answers a delivery, it goes on until the cluster has decided, or the handler has to end:
// the handler's work would be lost otherwise.
func (c *Client) append(ctx context.Context, a *appendCall) (Result, error) {
	a.Events = c.underWay.tagged(&a.Append)
	for pause := c.cfg.MinBackoff; ; pause = min(2*pause, c.cfg.MaxBackoff) {
		r, err := c.appendOnce(ctx, a)
		if err == nil {
			c.underWay.noteSettled(a.Settles)
			return r, nil
		}
		if !c.underWay.noteRefused(a.Settles, err) || sleep(ctx, pause+rand.N(pause+1)) != nil {
			return r, err
		}
	}
}

func (c *Client) appendOnce(ctx context.Context, a *appendCall) (Result, error) {
	c.sharing.appending.Add(1)
	defer c.sharing.appending.Add(-1)
	c.learnIfDue(ctx)
	a.Events = c.cfg.numbered(a.Events)
	log, err := c.history.logFor(a.log, a.position, true)
	if err == nil {
		err = c.checkSettles(a.Settles)
	}
	if err != nil {
		return Result{}, err
	}
	var first *failedAttempt
	if s := c.shared(); s != nil && s.log == log && a.mayShare() {
		begun := time.Now()
		result, err := s.append(ctx, a.toStreams())
		if err == nil {
			c.history.noteSeen(log, result.Last)
			result.IDs = a.ids
			return result, nil
		}
		if err = a.requestError(err, log); !errors.Is(err, errNotShared) {
			first = &failedAttempt{node: s.node, begun: begun, err: err}
		}
	}
	r, err := a.request()
	if err != nil {
		return Result{}, fmt.Errorf("encode append: %w", &encodingError{err})
	}
	r.log = log
	response, err := c.try(ctx, r, first)
	if err != nil {
		if unknown, ok := errors.AsType[*unknownOutcomeError](err); ok {
			err = &UnknownError{IDs: a.ids, Err: unknown.error}
		}
		return Result{}, err
	}
	var form resultForm
	var result Result
	if err = response.decode(&form); err == nil {
		result, err = form.result()
	}
	if err != nil {
		return Result{}, &UnknownError{IDs: a.ids, Err: err}
	}
	result.IDs = a.ids
	return result, nil
}

// encodingError says that an event has a text that JSON can't have.
type encodingError struct{ error }

func (e *encodingError) Unwrap() error { return e.error }

// request encodes the append as a request of its own.
func (a *appendCall) request() (*call, error) {
	var w appendjson.Encoder
	r := &call{method: http.MethodPost, target: "/v1/append", position: a.position, leader: true, write: true}
	if a.options != nil && len(a.Settles) == 0 {
		r.target, r.header = streamPath(a.stream)+"/events", a.options.header()
		w.Events(a.Events, false)
	} else {
		w.Append(a.toStreams())
		if a.Key != "" {
			r.header = map[string]string{headerIdempotencyKey: a.Key}
		}
	}
	r.body = w.B
	return r, w.Err
}

// header returns the options as the header of a request to append to one stream.
func (o *appendOptions) header() map[string]string {
	h := map[string]string{}
	switch o.condition.Kind {
	case event.StreamAtVersion:
		h["If-Match"] = `"` + strconv.FormatUint(o.condition.Version, 10) + `"`
	case event.StreamExists:
		h["If-Match"] = "*"
	case event.StreamMissing:
		h["If-None-Match"] = "*"
	}
	if o.hasKey {
		h[headerIdempotencyKey] = o.key
	}
	return h
}

// toStreams returns the append as one to several streams: its events name their stream.
func (a *appendCall) toStreams() *event.Append {
	if a.options == nil {
		return &a.Append
	}
	to := a.Append
	to.Events = slices.Clone(to.Events)
	for i := range to.Events {
		e := &to.Events[i]
		e.Stream = a.stream
		if e.ID == "" {
			e.ID = a.options.key + "/" + strconv.Itoa(i) // the id that the server would make
		}
	}
	if c := a.options.condition; c.Kind != 0 {
		c.Stream = a.stream
		to.Conditions = []event.Condition{c}
	}
	return &to
}

// mayShare reports whether an idempotency key, if there is one, means the same in a line as in a header.
// HTTP removes white space around a header and does not allow all characters in it, and the server
// refuses some keys.
func (a *appendCall) mayShare() bool {
	key, has := a.Key, a.Key != ""
	if a.options != nil && a.options.hasKey {
		key, has = a.options.key, true
	}
	return !has || key != "" && len(key) <= sharedKey && !strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r == 0x7f })
}

// requestError turns the error of a line into the one that the same append would get as a request of
// its own. It returns errNotShared if only that request can tell.
func (a *appendCall) requestError(err error, log string) error {
	var refused *refusedError
	if !errors.As(err, &refused) {
		return err
	}
	switch refused.Status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		return errNotShared // there, the detail names the fault in another way, and older nodes know the key
	case http.StatusConflict:
		refused.Log = cmp.Or(refused.Log, log)
		if refused.Code == CodeConditionFailed && a.options != nil && len(a.Settles) == 0 {
			refused.Status = http.StatusPreconditionFailed
		}
	}
	return err
}
