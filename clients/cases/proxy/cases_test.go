package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// TestCases runs the conformance cases that all client libraries share against the Go client.
func TestCases(t *testing.T) {
	files, err := filepath.Glob("../*.json")
	if err != nil || len(files) == 0 {
		t.Fatal("there are no cases", err)
	}
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var cases []oneCase
		if err := decode(content, &cases); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, one := range cases {
			t.Run(strings.TrimSuffix(filepath.Base(file), ".json")+"/"+one.Name, func(t *testing.T) {
				t.Parallel()
				one.run(t)
			})
		}
	}
}

// decode preserves the precision of numbers and rejects unknown fields.
func decode(b []byte, v any) error {
	d := json.NewDecoder(strings.NewReader(string(b)))
	d.UseNumber()
	d.DisallowUnknownFields()
	return d.Decode(v)
}

type oneCase struct {
	Name   string
	Client struct {
		AttemptTimeout  string            `json:"attempt_timeout"`
		RetryFor        string            `json:"retry_for"`
		Schemas         map[string]uint32 `json:"schemas"`
		Token           string            `json:"token"`
		Fixed           bool              `json:"fixed"`
		SessionReads    bool              `json:"session_reads"`
		PinnedTypesOnly bool              `json:"pinned_types_only"`
	}
	Secure, Socket bool
	Version        uint32 `json:"cluster_version"`
	Rights         jsontext.Value
	Faults         []*fault
	Steps          []step
}

type step struct {
	Append       *arguments
	Read         *arguments
	Query        *arguments
	Row          *arguments
	Rows         *rowArguments
	StreamState  *arguments `json:"stream_state"`
	Decide, Load *decision
	Missed       *struct{}
	Truncate     *arguments
	Delete       *arguments
	Expire       *struct {
		Category string
		After    *string
	}
	Follow      *arguments
	Work        *arguments
	AppendAt    *arguments `json:"append_at"`
	Timers      *arguments
	Timer       *struct{ ID string }
	CancelTimer *struct{ ID string } `json:"cancel_timer"`
	Process     *processes
	ProcessTest *processTest    `json:"process_test"`
	TellProcess *processCommand `json:"tell_process"`
	ReactionID  *struct {
		Stream, ID, Name string
		N                int
	} `json:"reaction_id"`
	RescheduleTimer  *arguments    `json:"reschedule_timer"`
	DefineProjection *projection   `json:"define_projection"`
	FollowRows       *rowArguments `json:"follow_rows"`
	Erase            *client.ErasureRequest
	Do               *action
	HandOver         *handOver `json:"hand_over"`
	Given            *scenario
	RefusedTimers    *struct{ Unexpected bool } `json:"refused_timers"`

	See       any
	Error     string
	Within    string
	Soon      bool
	Times     int
	Meanwhile []step
}

type arguments struct {
	writes
	Stream               *string // nil if absent
	Category, Type, Tag  string
	Events               []json.RawMessage
	Version              *uint64
	Exists               *bool
	Conditions           []json.RawMessage
	Key                  string
	From, After, Before  uint64
	Limit                int
	Descending           bool
	Items, Query         []event.QueryItem
	Projection, Row      string
	Local                bool
	MinPosition          uint64 `json:"min_position"`
	AtVersion            uint64 `json:"at_version"`
	AtPosition           uint64 `json:"at_position"`
	Decide               *decision
	DecidedOn            any  `json:"decided_on"`
	NoLaterEvents        bool `json:"no_later_events"`
	Unless               []json.RawMessage
	Take, Fail, Parallel int
	Does                 map[string]deed // by event type
	Erased               bool
	Throw                bool
	Checkpoint           string
	Group                string
	In, ID               string
	At                   time.Time
	FromNow              bool `json:"from_now"`
}

// deed specifies how a handler responds to an event.
type deed struct {
	Return json.RawMessage
	Throw  *string
	Park   *string
	Retry  string
	Size   int
}

// program is the client application that runs a case.
type program struct {
	t       *testing.T
	cluster *cluster
	client  *client.Client
	other   *client.Client // takes over at hand_over
	folder  string         // checkpoint directory
	sums    *client.Aggregate[sum]
	last    atomic.Value // the read of the last load or missed
}

func (one *oneCase) run(t *testing.T) {
	c, err := newCluster(&beginning{Secure: one.Secure, Rights: one.Rights, Socket: one.Socket, Faults: one.Faults, Version: one.Version})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.close(); err != nil {
			t.Error(err)
		}
	})
	o := c.options()
	cfg := client.Config{Nodes: o.Nodes, Token: cmp.Or(one.Client.Token, o.Token), Schemas: one.Client.Schemas, AttemptTimeout: duration(one.Client.AttemptTimeout), RetryFor: duration(one.Client.RetryFor)}
	cfg.Fixed = one.Client.Fixed
	cfg.PinnedTypesOnly = one.Client.PinnedTypesOnly
	cfg.SessionReads = one.Client.SessionReads
	if o.CA != "" {
		cfg.CA = []byte(o.CA)
	}
	p := &program{t: t, cluster: c, folder: t.TempDir(), sums: newSums()}
	if p.client, err = client.New(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.client.Close)
	if p.other, err = client.New(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.other.Close)
	p.steps(one.Steps)
}

func duration(text string) time.Duration {
	if text == "" {
		return 0
	}
	d, err := event.ParseDuration(text)
	if err != nil {
		panic(err)
	}
	return d
}

func (p *program) steps(steps []step) {
	for i := range steps {
		if !p.t.Failed() {
			p.step(i+1, &steps[i])
		}
	}
}

// step runs a step the specified number of times and checks each result.
func (p *program) step(number int, s *step) {
	begun := time.Now()
	var runs sync.WaitGroup
	for n := range max(s.Times, 1) {
		one := *s
		if s.Times > 0 {
			one = p.numbered(s, n+1)
		}
		runs.Go(func() {
			ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
			defer cancel()
			got, err := p.call(ctx, &one)
			for s.Soon && (err != nil || differs(s.See, plain(got)) != "") && ctx.Err() == nil {
				time.Sleep(10 * time.Millisecond)
				got, err = p.call(ctx, &one)
			}
			if code := codeOf(err); code != s.Error {
				p.t.Errorf("step %d: got error %q (%v), want %q", number, code, err, s.Error)
			} else if fault := differs(s.See, plain(got)); s.See != nil && fault != "" {
				p.t.Errorf("step %d: %s", number, fault)
			}
		})
	}
	runs.Wait()
	if took := time.Since(begun); s.Within != "" && took > duration(s.Within) {
		p.t.Errorf("step %d took %s, and may take %s", number, took, s.Within)
	}
}

// numbered returns a copy of s with every # replaced by n.
func (p *program) numbered(s *step, n int) (one step) {
	text, err := json.Marshal(s)
	if err == nil {
		err = decode([]byte(strings.ReplaceAll(string(text), "#", strconv.Itoa(n))), &one)
	}
	if err != nil {
		p.t.Fatal(err)
	}
	return one
}

// codeOf returns the error code that the case files use for err.
func codeOf(err error) string {
	var refused *client.Problem
	switch {
	case err == nil:
		return ""
	case client.IsUnknown(err):
		return client.CodeOutcomeUnknown
	case client.IsUnavailable(err):
		return "unavailable"
	case errors.As(err, new(*client.ErasedError)):
		return "erased"
	case errors.As(err, &refused):
		return refused.Code
	}
	return err.Error()
}

// plain converts v to generic JSON values.
func plain(v any) (a any) {
	b, err := json.Marshal(v)
	if err == nil {
		err = decode(b, &a)
	}
	if err != nil {
		panic(err)
	}
	return a
}

// differs describes a part of want that is missing from got. It returns "" if got matches.
func differs(want, got any) string {
	switch want := want.(type) {
	case map[string]any:
		got, _ := got.(map[string]any)
		for name, member := range want {
			if fault := differs(member, got[name]); fault != "" {
				return name + ": " + fault
			}
		}
	case []any:
		got, _ := got.([]any)
		if len(got) != len(want) {
			return fmt.Sprintf("got %d: %v, want %d", len(got), got, len(want))
		}
		for i := range want {
			if fault := differs(want[i], got[i]); fault != "" {
				return fmt.Sprintf("%d: %s", i, fault)
			}
		}
	default:
		if want != got {
			return fmt.Sprintf("got %v, want %v", got, want)
		}
	}
	return ""
}

var errStop = errors.New("the case ends the loop")

func (p *program) call(ctx context.Context, s *step) (any, error) {
	switch {
	case s.Do != nil:
		return p.cluster.do(s.Do)
	case s.HandOver != nil:
		return nil, p.handOver(ctx, s.HandOver)
	case s.Append != nil:
		return p.append(ctx, s.Append)
	case s.AppendAt != nil:
		return p.setTimer(ctx, s.AppendAt)
	case s.RescheduleTimer != nil:
		return p.setTimer(ctx, s.RescheduleTimer)
	case s.DefineProjection != nil:
		return p.defineProjection(ctx, s.DefineProjection)
	case s.FollowRows != nil:
		return p.followRows(ctx, s.FollowRows, s.Meanwhile)
	case s.Erase != nil:
		return p.client.Erase(ctx, *s.Erase)
	case s.Read != nil:
		return p.read(ctx, s.Read)
	case s.Query != nil:
		page, err := p.client.Query(ctx, event.Query{Items: s.Query.Items}, client.ReadOptions{})
		return forms(page.Events), err
	case s.StreamState != nil:
		a := s.StreamState
		return p.client.StreamState(ctx, *a.Stream, client.StateOptions{AtVersion: a.AtVersion, AtPosition: a.AtPosition})
	case s.Row != nil:
		a := s.Row
		row, err := p.client.Row(ctx, a.Projection, a.Key, client.StateOptions{Local: a.Local, MinPosition: a.MinPosition, AtVersion: a.AtVersion, AtPosition: a.AtPosition})
		return rowForm(&row), err
	case s.Rows != nil:
		return p.rows(ctx, s.Rows)
	case s.Decide != nil:
		return p.decide(ctx, s.Decide, nil)
	case s.Load != nil:
		return p.load(ctx, s.Load)
	case s.Missed != nil:
		return p.missed(ctx)
	case s.Truncate != nil:
		return p.client.Truncate(ctx, *s.Truncate.Stream, s.Truncate.Before)
	case s.Delete != nil:
		return p.client.Delete(ctx, *s.Delete.Stream, client.DeleteOptions{Before: s.Delete.Before})
	case s.Expire != nil && s.Expire.After == nil:
		return nil, p.client.EndExpiry(ctx, s.Expire.Category)
	case s.Expire != nil:
		return p.client.Expire(ctx, s.Expire.Category, *s.Expire.After)
	case s.Work != nil:
		return p.work(ctx, s.Work, s.Meanwhile)
	case s.Process != nil:
		return p.processes(ctx, s.Process, s.Meanwhile)
	case s.ProcessTest != nil:
		return s.ProcessTest.run()
	case s.ReactionID != nil:
		a := s.ReactionID
		return client.ReactionID(&event.Event{Stream: a.Stream, ID: a.ID}, a.Name, a.N), nil
	case s.Timers != nil:
		return collectTimers(p.client.Timers(ctx))
	case s.RefusedTimers != nil:
		return collectTimers(p.client.RefusedTimers(ctx, s.RefusedTimers.Unexpected))
	case s.Given != nil:
		return s.Given.passes(p.t)
	case s.Timer != nil:
		return p.client.Timer(ctx, s.Timer.ID)
	case s.CancelTimer != nil:
		return p.client.CancelTimer(ctx, s.CancelTimer.ID)
	case s.TellProcess != nil:
		return s.TellProcess.send(ctx, p.client)
	case s.Follow != nil:
		return p.follow(ctx, s.Follow, s.Meanwhile)
	}
	return nil, errors.New("the runner does not know this step")
}

func (p *program) setTimer(ctx context.Context, a *arguments) (any, error) {
	events, err := newEvents(a)
	if err != nil {
		return nil, err
	}
	for i := range events {
		events[i].Stream = cmp.Or(events[i].Stream, *a.Stream)
	}
	unless, err := newEvents(&arguments{Events: a.Unless})
	if err != nil {
		return nil, err
	}
	for i := range unless {
		unless[i].Stream = cmp.Or(unless[i].Stream, *a.Stream)
	}
	timer := client.NewTimer{Events: events, Unless: unless, NoLaterEvents: a.NoLaterEvents}
	scheduled := event.Append{Events: events, Key: a.Key, Conditions: timer.AllConditions()}
	switch {
	case a.ID != "":
		return p.client.RescheduleTimer(ctx, a.ID, a.At, scheduled)
	case a.In == "":
		return p.client.AppendAt(ctx, a.At, scheduled)
	}
	return p.client.AppendIn(ctx, duration(a.In), scheduled)
}

func newEvents(a *arguments) (events []event.Event, err error) {
	for _, b := range a.Events {
		e, err := event.DecodeEvent(b)
		if err != nil {
			return nil, err
		}
		events = append(events, e)
	}
	return events, nil
}

func (p *program) append(ctx context.Context, a *arguments) (any, error) {
	events, err := newEvents(a)
	if err != nil {
		return nil, err
	}
	request := event.Append{Events: events}
	var options []client.AppendOption
	if a.Version != nil {
		options = append(options, client.ExpectVersion(*a.Version))
	}
	if a.Exists != nil {
		options = append(options, client.Exists())
	}
	if a.Key != "" {
		options = append(options, client.IdempotencyKey(a.Key))
	}
	var done client.Result
	if a.DecidedOn != nil {
		done, err = p.appendOnRead(ctx, a, events, options)
	} else if a.changesTimers() {
		if a.Version != nil {
			request.Conditions = []event.Condition{{Kind: event.StreamAtVersion, Stream: *a.Stream, Version: *a.Version}}
		}
		done, err = p.appendWithTimers(ctx, request, &a.writes)
	} else if a.Stream != nil {
		done, err = p.client.Append(ctx, *a.Stream, request.Events, options...)
	} else {
		for _, b := range a.Conditions {
			var c struct {
				Query event.Query
				After uint64
			}
			if err := decode(b, &c); err != nil {
				return nil, err
			}
			request.Conditions = append(request.Conditions, event.Condition{Kind: event.NoMatch, Query: c.Query, After: c.After})
		}
		done, err = p.client.AppendMany(ctx, request)
	}
	return map[string]any{
		"first_position": done.First, "last_position": done.Last, "version": done.Version, "versions": done.Versions, "duplicate": done.Duplicate, "deleted": done.Deleted,
	}, err
}

func (p *program) appendWithTimers(ctx context.Context, a event.Append, more *writes) (client.Result, error) {
	w, err := more.decode()
	if err != nil {
		return client.Result{}, err
	}
	a.Events = append(a.Events, w.Events...)
	return p.client.AppendCancellingTimers(ctx, a, w.CancelTimers, w.Timers...)
}

func (p *program) read(ctx context.Context, a *arguments) (any, error) {
	o := client.ReadOptions{From: a.From, After: a.After, Limit: a.Limit, Descending: a.Descending, Projection: a.Projection, Row: a.Row}
	all := p.client.AllEvents(ctx, filter(a), o)
	if a.Stream != nil {
		all = p.client.AllOfStream(ctx, *a.Stream, o)
	}
	var events []event.Event
	for e, err := range all {
		if err != nil {
			return nil, err
		}
		events = append(events, e)
	}
	return forms(events), nil
}

func filter(a *arguments) event.Filter {
	f := event.Filter{Category: a.Category, Query: event.Query{Items: a.Query}}
	if a.Stream != nil {
		f.Stream = *a.Stream
	}
	var item event.QueryItem
	if a.Type != "" {
		item.Types = []string{a.Type}
	}
	if a.Tag != "" {
		item.Tags = []string{a.Tag}
	}
	if a.Type+a.Tag != "" {
		f.Query.Items = []event.QueryItem{item}
	}
	return f
}

// forms returns the events in their HTTP encoding.
func forms(events []event.Event) []json.RawMessage {
	list := make([]json.RawMessage, len(events))
	for i := range events {
		list[i] = event.AppendJSON(nil, &events[i])
	}
	return list
}

func (p *program) follow(ctx context.Context, a *arguments, meanwhile []step) (any, error) {
	var beside sync.WaitGroup
	defer beside.Wait()
	var events []event.Event
	handle := func(e event.Event) error {
		if events = append(events, e); len(events) == 1 {
			beside.Go(func() { p.steps(meanwhile) })
		}
		if len(events) == a.Take {
			return errStop
		}
		return nil
	}
	var err error
	if a.Checkpoint != "" {
		store := client.CheckpointFile(filepath.Join(p.folder, a.Checkpoint))
		err = p.client.Subscribe(ctx, client.AtLeastOnce(store, func(_ context.Context, events []event.Event) error { return handle(events[0]) }),
			client.SubscribeOptions{Filter: filter(a), MaxEvents: 1, FromNow: a.FromNow})
	} else {
		for e, failed := range p.client.Follow(ctx, client.FollowOptions{Filter: filter(a), After: a.After}) {
			if err = failed; err == nil {
				err = handle(e)
			}
			if err != nil {
				break
			}
		}
	}
	if errors.Is(err, errStop) {
		err = nil
	}
	return forms(slices.Clone(events)), err
}

func (p *program) work(ctx context.Context, a *arguments, meanwhile []step) (any, error) {
	var beside sync.WaitGroup
	defer beside.Wait()
	working, stop := context.WithCancelCause(ctx)
	var mu sync.Mutex
	var events []*client.Delivery
	var decided []any
	err := p.client.Work(working, a.Group, func(ctx context.Context, d *client.Delivery) error {
		mu.Lock()
		events = append(events, d)
		calls := len(events)
		mu.Unlock()
		if calls == 1 {
			beside.Go(func() { p.steps(meanwhile) })
		}
		if calls == a.Take {
			stop(errStop)
		}
		if calls <= a.Fail {
			return errors.New("the case has the handler fail")
		}
		if does, ok := a.Does[d.Event.Type]; ok {
			return p.handle(ctx, d, &does)
		}
		if a.Decide != nil {
			made, err := p.decide(ctx, a.Decide, d)
			mu.Lock()
			defer mu.Unlock()
			decided = append(decided, made)
			return err
		}
		if a.changesTimers() {
			_, err := p.appendWithTimers(ctx, event.Append{Settles: []event.Settlement{d.Settlement()}}, &a.writes)
			return err
		}
		return p.answer(ctx, d, a.Add)
	}, client.WorkOptions{Parallel: a.Parallel, Erased: a.Erased})
	if errors.Is(err, errStop) {
		err = nil
	}
	if a.Decide != nil {
		return decided, err
	}
	slices.SortStableFunc(events, func(a, b *client.Delivery) int { return cmp.Compare(a.Event.Position, b.Event.Position) })
	seen := make([]any, len(events))
	for i, d := range events {
		e := plain(json.RawMessage(event.AppendJSON(nil, &d.Event))).(map[string]any)
		e["attempt"], e["redelivered"] = d.Attempt, d.Redelivered
		seen[i] = e
	}
	return seen, err
}

// handle processes a delivery as the case specifies.
func (p *program) handle(ctx context.Context, d *client.Delivery, does *deed) error {
	long := strings.Repeat("x", does.Size)
	var answers []json.RawMessage
	switch {
	case does.Throw != nil:
		return errors.New(strings.ReplaceAll(*does.Throw, "…", long))
	case does.Park != nil:
		return client.Park(strings.ReplaceAll(*does.Park, "…", long))
	case does.Retry != "":
		return client.RetryIn(duration(does.Retry), "the case says so")
	case decode(bytes.ReplaceAll(does.Return, []byte("…"), []byte(long)), &answers) != nil: // a Go handler cannot return such a value
		return nil
	}
	return p.answer(ctx, d, slices.DeleteFunc(answers, func(b json.RawMessage) bool {
		var e struct{ Type string }
		return json.Unmarshal(b, &e) != nil || e.Type == ""
	})...)
}

// answer appends events and acknowledges the delivery atomically.
func (p *program) answer(ctx context.Context, d *client.Delivery, answers ...json.RawMessage) error {
	var events []event.Event
	for _, b := range answers {
		if b == nil {
			return nil
		}
		e, err := event.DecodeEvent(bytes.ReplaceAll(b, []byte("#"), []byte(d.Event.Stream)))
		if err != nil {
			return err
		}
		e.Stream = cmp.Or(e.Stream, d.Event.Stream)
		events = append(events, e)
	}
	if len(events) == 0 {
		return nil
	}
	_, err := p.client.AppendMany(ctx, event.Append{Events: events, Settles: []event.Settlement{d.Settlement()}})
	return err
}
