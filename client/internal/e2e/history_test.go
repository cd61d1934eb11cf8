package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi/memserver"
)

// clone returns another cluster with the same log.
func clone(t *testing.T, f *memserver.Server) *memserver.Server {
	other := newNode(t)
	other.Add(f.All()[1:]...)
	return other
}

// ancestorsOf matches the list of ancestor logs in GET /v1/cluster.
var ancestorsOf = regexp.MustCompile(`"ancestors":\[[^]]*\],?`)

// asOld imitates the first release, which ignores a request's log ID and reports no ancestor logs.
func asOld(f *memserver.Server) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if _, log, _ := strings.Cut(r.Header.Get("Last-Event-ID"), "@"); log != "" && log != f.Machine.LogID() {
			clienttest.Problem(w, 409, client.CodeLogChanged, fmt.Sprintf(`,"log":%q`, f.Machine.LogID()))
			return
		}
		r.Header.Del(headerLog)
		r.URL.RawQuery = regexp.MustCompile(`%40[0-9a-f-]+`).ReplaceAllString(r.URL.RawQuery, "")
		if r.Header.Get("Accept") == typeEvents {
			f.API.ServeHTTP(w, r)
			return
		}
		answer := ask(f, r)
		if r.URL.Path == "/v1/cluster" {
			body := ancestorsOf.ReplaceAllString(answer.Body.String(), "")
			answer.Body.Reset()
			answer.Body.WriteString(body)
			answer.Header().Del("Content-Length")
		}
		if strings.Contains(answer.Body.String(), client.CodeBeyondEnd) { // the first release lacks this error code
			answer.Body.Reset()
			_, at := f.Machine.Applied()
			fmt.Fprintf(answer, `{"events":[],"head":%d}`, at)
			answer.Code = http.StatusOK
			clear(answer.Header())
			answer.Header().Set(headerLog, f.Machine.LogID())
			answer.Header().Set(headerPosition, fmt.Sprint(at))
		}
		send(w, answer)
	}
}

// whole reads all events.
func whole(t *testing.T, c *client.Client) (at uint64, log string, err error) {
	t.Helper()
	p, err := c.Query(clienttest.Context(t), event.Query{Items: []event.QueryItem{{}}}, client.ReadOptions{})
	return p.Position, p.Log, err
}

// changedAt fails the test unless err says that the log has changed after the position common.
func changedAt(t *testing.T, err error, common uint64) {
	t.Helper()
	var p *client.Problem
	if !client.IsLogChanged(err) || !errors.As(err, &p) || p.CommonPosition != common {
		t.Errorf("got %v, want log-changed with common position %d", err, common)
	}
}

// A restore starts a new log that shares a prefix with the old one. Positions in that prefix and positions of the new log are
// valid. Later positions of the old log are rejected, however often they are used.
func TestHistory_Restored(t *testing.T) {
	for _, old := range []bool{false, true} {
		t.Run(fmt.Sprintf("old server %v", old), func(t *testing.T) {
			f := newNode(t)
			if old {
				f.Replace("/", asOld(f))
			}
			addMany(f, 19)
			c := newClient(t, nil, f.URL)
			if at, log, err := whole(t, c); err != nil || at != 20 || log != memserver.LogID {
				t.Fatalf("at %d of %s, %v", at, log, err)
			}
			f.Restore(otherLog, 15)
			f.Add(event.Event{Stream: "a", Type: "New"})
			q := event.Query{Items: []event.QueryItem{{Types: []string{"New"}}}}
			p, err := c.Query(clienttest.Context(t), q, client.ReadOptions{After: 15})
			if err != nil || p.Log != otherLog || p.Head != 17 || len(p.Events) != 1 {
				t.Errorf("at the last common position: %+v, %v", p, err)
			}
			for range 2 {
				_, err = c.Query(clienttest.Context(t), q, client.ReadOptions{After: 18})
				changedAt(t, err, 15)
				_, err = c.ReadStream(clienttest.Context(t), "a", client.ReadOptions{MinPosition: 20})
				changedAt(t, err, 15)
				_, err = c.AppendMany(clienttest.Context(t), event.Append{Events: clienttest.OneEvent(), Conditions: []event.Condition{{Kind: event.NoMatch, Query: q, After: 19}}})
				changedAt(t, err, 15)
			}
			stale := p
			if _, err := c.Query(clienttest.Context(t), q, client.ReadOptions{After: p.Head}); err != nil {
				t.Errorf("a position of the new log: %v", err)
			}
			stale.Log, stale.Position, stale.Next = memserver.LogID, 20, "/v1/query?after=3"
			_, err = c.NextPage(clienttest.Context(t), stale)
			changedAt(t, err, 15)
		})
	}
}

// A client whose token may read only some streams also keeps working after the cluster is restored from a backup.
func TestHistory_NarrowToken(t *testing.T) {
	f := newNode(t)
	f.Replace("GET /v1/streams/$log/", func(w http.ResponseWriter, _ *http.Request) { clienttest.Problem(w, 403, client.CodeForbidden, "") })
	addMany(f, 9) // to stream a
	c := newClient(t, nil, f.URL)
	if _, err := c.ReadStream(clienttest.Context(t), "a", client.ReadOptions{}); err != nil {
		t.Fatal(err)
	}
	f.Restore(otherLog, 10)
	if _, err := c.AppendMany(clienttest.Context(t), event.Append{Events: []event.Event{{Stream: "a", Type: "T"}}}); err != nil {
		t.Errorf("append: %v", err)
	}
	if got, err := clienttest.Collect(t, c, client.FollowOptions{After: 8, Log: memserver.LogID}, 12); err != nil || !slices.Equal(got, clienttest.Positions(9, 12)) {
		t.Errorf("followed %v, %v", got, err)
	}
}

// Two nodes are recovered independently. Clients of the first recovered log cannot tell which one is authoritative, so an
// operator must decide.
func TestHistory_CompetingRecoveries(t *testing.T) {
	first := newNode(t)
	addMany(first, 9)
	second := clone(t, first)
	c := newClient(t, nil, first.URL)
	if _, _, err := whole(t, c); err != nil {
		t.Fatal(err)
	}
	first.Restore(otherLog, 10)
	if _, log, err := whole(t, c); err != nil || log != otherLog {
		t.Fatal(log, err)
	}
	second.Restore("0197c4e0-0000-7000-8000-000000000009", 10)
	first.Replace("/", second.API.ServeHTTP)
	if _, err := c.AppendMany(clienttest.Context(t), event.Append{Events: []event.Event{{Stream: "a", Type: "T"}}}); !client.IsLogChanged(err) || !strings.Contains(err.Error(), "restart the application if it only appends") {
		t.Errorf("a client of the first log: %v", err)
	}
	if _, err := newClient(t, nil, first.URL).AppendMany(clienttest.Context(t), event.Append{Events: []event.Event{{Stream: "a", Type: "T"}}}); err != nil {
		t.Errorf("after a restart: %v", err)
	}
}

// After a client has seen the restored log, it avoids nodes that return with the log from before the restore, and still finds the
// restored nodes.
func TestHistory_NeverReturnsToOlderLog(t *testing.T) {
	for _, old := range []bool{false, true} {
		t.Run(fmt.Sprintf("old server %v", old), func(t *testing.T) {
			now := newNode(t)
			addMany(now, 9)
			returned := clone(t, now)
			answer := returned.API.ServeHTTP
			if old {
				answer = asOld(returned)
			}
			var away atomic.Bool
			returned.Replace("/", func(w http.ResponseWriter, r *http.Request) {
				if away.Load() {
					clienttest.Abort()
				}
				answer(w, r)
			})
			c := newClient(t, nil, returned.URL, now.URL)
			if _, log, err := whole(t, c); err != nil || log != memserver.LogID {
				t.Fatal(log, err)
			}
			now.Restore(otherLog, 10)
			addMany(now, 5)
			away.Store(true)
			if at, log, err := whole(t, c); err != nil || log != otherLog || at != 16 {
				t.Fatal(at, log, err)
			}
			away.Store(false)
			testhook.Of(c).MarkHealthy(returned.URL) // makes the client try this node first
			if at, log, err := whole(t, c); err != nil || log != otherLog || at != 16 {
				t.Errorf("at %d of %s, %v", at, log, err)
			}
			got, err := clienttest.Collect(t, c, client.FollowOptions{After: 8}, 16)
			if err != nil || !slices.Equal(got, clienttest.Positions(9, 16)) {
				t.Errorf("followed %v, %v", got, err)
			}
			alone := newClient(t, nil, returned.URL)
			testhook.Of(alone).SetLog(otherLog, 16)
			_, _, err = whole(t, alone)
			changedAt(t, err, 0)
			_, err = clienttest.Collect(t, alone, client.FollowOptions{}, 1)
			changedAt(t, err, 0)
			if !old {
				_, err = alone.AppendMany(clienttest.Context(t), event.Append{Events: clienttest.OneEvent()})
				changedAt(t, err, 0)
			}
		})
	}
}

// A restarted application that passes the log ID with its saved position is not misled by a node with the log from before a
// restore, even if it asks that node first.
func TestHistory_Restarted(t *testing.T) {
	for _, old := range []bool{false, true} {
		t.Run(fmt.Sprintf("old server %v", old), func(t *testing.T) {
			now := newNode(t)
			addMany(now, 9)
			before := clone(t, now)
			if old {
				before.Replace("/", asOld(before))
			}
			now.Restore(otherLog, 10)
			addMany(now, 5)
			restarted := func() *client.Client {
				c := newClient(t, nil, before.URL, now.URL)
				testhook.Of(c).MarkHealthy(before.URL) // makes the client try this node first
				return c
			}
			got, err := clienttest.Collect(t, restarted(), client.FollowOptions{Log: otherLog, After: 11}, 16)
			if err != nil || !slices.Equal(got, clienttest.Positions(12, 16)) {
				t.Errorf("followed %v, %v", got, err)
			}
			if p, err := restarted().Query(clienttest.Context(t), event.Query{Items: []event.QueryItem{{}}}, client.ReadOptions{Log: otherLog, After: 11}); err != nil || p.Log != otherLog || len(p.Events) != 5 {
				t.Errorf("read %+v, %v", p, err)
			}
		})
	}
}

// An expected stream version that was read before a restore is rejected if the restored log has a different event at that
// version.
func TestHistory_ExpectVersion(t *testing.T) {
	f := newNode(t)
	addMany(f, 9) // to stream a
	c := newClient(t, nil, f.URL)
	before, err := c.ReadStream(clienttest.Context(t), "a", client.ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	f.Restore(otherLog, 8)
	addMany(f, 5)
	if _, log, err := whole(t, c); err != nil || log != otherLog {
		t.Fatal(log, err)
	}
	_, err = c.Append(clienttest.Context(t), "a", clienttest.OneEvent(), client.ExpectVersion(before.Version), client.ReadIn(before.Log))
	changedAt(t, err, 8)
	common := before.Events[2]
	if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent(), client.ReadIn(before.Log), client.ExpectVersion(common.Version)); client.IsLogChanged(err) {
		t.Errorf("version %d, of position %d, is in both: %v", common.Version, common.Position, err)
	}
}

// A subscriber continues after a restore if the restored log has every event that it has processed. Its later checkpoints contain
// the new log ID.
func TestHistory_Subscribe(t *testing.T) {
	f := newNode(t)
	addMany(f, 9)
	l := &ledger{}
	if err := l.subscribe(t, newClient(t, nil, f.URL), client.SubscribeOptions{MaxEvents: 1}, 8); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	behind := &ledger{at: client.Checkpoint{Log: memserver.LogID, Position: 10}}
	f.Restore(otherLog, 8)
	addMany(f, 2)
	c := newClient(t, nil, f.URL)
	if err := l.subscribe(t, c, client.SubscribeOptions{}, 11); !errors.Is(err, context.Canceled) || !slices.Equal(l.got, clienttest.Positions(1, 11)) || l.at.Log != otherLog {
		t.Errorf("got %v, at %+v, %v", l.got, l.at, err)
	}
	for range 2 {
		err := behind.subscribe(t, c, client.SubscribeOptions{}, 11)
		changedAt(t, err, 8)
		if len(behind.got) > 0 {
			t.Errorf("got %v", behind.got)
		}
	}
	// A subscriber without a checkpoint receives all events of the restored log.
	again := &ledger{}
	if err := again.subscribe(t, c, client.SubscribeOptions{}, 11); !errors.Is(err, context.Canceled) || !slices.Equal(again.got, clienttest.Positions(1, 11)) {
		t.Errorf("got %v, %v", again.got, err)
	}
}

// Decide continues after a restore if the restored log has every event that Decide has read.
func TestHistory_Decide(t *testing.T) {
	for _, lost := range []bool{false, true} {
		f := newNode(t)
		f.Add(moved("a", "Deposited", 10))
		d := withdraw("a")
		decide, tries := d.Decide, 0
		d.Decide = func(s *funds) ([]event.Event, error) {
			if tries++; tries == 1 && lost {
				f.Restore(otherLog, 1)
			} else if tries == 1 {
				f.Restore(otherLog, 2)
				f.Add(moved("a", "Deposited", 10))
			}
			return decide(s)
		}
		made, err := client.Decide(clienttest.Context(t), newClient(t, nil, f.URL), d)
		if lost {
			changedAt(t, err, 1)
		} else if err != nil || made.Tries != 2 || made.State.balance != 20 {
			t.Errorf("got %+v, %v", made, err)
		}
	}
}

// Decide also handles a restore if the first stream that it reads does not exist, because that response also carries a position
// and a log ID.
func TestHistory_DecideWithoutAStream(t *testing.T) {
	f := newNode(t)
	f.Add(moved("a", "Deposited", 10))
	d := withdraw("a")
	d.Streams = []string{"none", "a"}
	decide, tries := d.Decide, 0
	d.Decide = func(s *funds) ([]event.Event, error) {
		if tries++; tries == 1 {
			f.Restore(otherLog, 2)
			f.Add(moved("a", "Deposited", 10))
		}
		events, err := decide(s)
		for i := range events {
			events[i].Stream = "a"
		}
		return events, err
	}
	if made, err := client.Decide(clienttest.Context(t), newClient(t, nil, f.URL), d); err != nil || made.Tries != 2 || made.State.balance != 20 {
		t.Errorf("got %+v, %v", made, err)
	}
}

// After a restore, AppendStream first connects with the log ID that the client knew, and then reconnects with the new one.
func TestHistory_AppendStream(t *testing.T) {
	f := newNode(t)
	f.Restore(otherLog, 1)
	var named []string
	f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
		named = append(named, r.Header.Get(headerLog))
		f.API.ServeHTTP(w, r)
	})
	c := newClient(t, nil, f.URL)
	testhook.Of(c).SetLog(memserver.LogID, 0)
	checkAll(t, c, f, 50, client.PipelineOptions{Window: 5})
	if !slices.Equal(named, []string{memserver.LogID, otherLog}) {
		t.Errorf("the connections named %q", named)
	}
}
