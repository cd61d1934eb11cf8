package reads

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster"
	"cairn/httpapi/memnode"
	"cairn/httpapi/request"
	"cairn/internal/sleep"
)

const otherServer = "node-2~00000002"

// laggingNode is a server in virtual time that applies what is committed after a delay.
type laggingNode struct {
	*testNode
	t      *testing.T
	serve  http.HandlerFunc
	leader atomic.Value // the leader's ID, as a string
	lag    atomic.Int64 // the delay, as a time.Duration
	rounds atomic.Int64 // calls of ReadIndex
	open   sync.WaitGroup

	superseded atomic.Bool
}

func newLaggingNode(t *testing.T, leader string, patience time.Duration) *laggingNode {
	l := &laggingNode{testNode: newNode(t), t: t}
	l.leader.Store(leader)
	n := request.NewNode(request.Options{NodeID: memnode.ID, Reads: l.Machine, Cluster: l, Operator: l.Operator, Logger: discard})
	s := New(n, patience, nil)
	router := request.NewRouter(s.Routes())
	l.serve = func(w http.ResponseWriter, r *http.Request) {
		x, _ := n.Begin(w, r, false)
		defer x.End()
		router.ServeHTTP(x, r)
	}
	t.Cleanup(func() {
		n.End()
		l.open.Wait()
		s.Close()
		n.Close()
	})
	return l
}

func (l *laggingNode) Leader() (server, url string) { return l.leader.Load().(string), "" }

func (l *laggingNode) Superseded() error {
	if l.superseded.Load() {
		return cluster.ErrNoLeader
	}
	return nil
}

// ReadIndex times out after 10 seconds, as in a real cluster.
func (l *laggingNode) ReadIndex(ctx context.Context) error {
	l.rounds.Add(1)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return sleep.For(ctx, time.Duration(l.lag.Load()))
}

// follow subscribes. The returned function gives the response once the subscription has closed, and "" before that.
func (l *laggingNode) follow(params string) (ended func() string) {
	w, done := httptest.NewRecorder(), make(chan struct{})
	l.open.Go(func() {
		defer close(done)
		l.serve(w, httptest.NewRequest("GET", "/v1/events?follow=true"+params, nil))
	})
	synctest.Wait()
	return func() string {
		synctest.Wait()
		select {
		case <-done:
			return http.StatusText(w.Code) + ": " + w.Body.String()
		default:
			return ""
		}
	}
}

// A follower that keeps lagging disconnects its subscribers, and rejects new ones until it has caught up.
func TestFollow_Behind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLaggingNode(t, otherServer, 5*time.Second)
		sentAway := func(got, status string) {
			t.Helper()
			if !strings.HasPrefix(got, status) || !strings.Contains(got, "urn:cairn:error:no-leader") || !strings.Contains(got, "behind the leader for 5s") {
				t.Fatalf("got %q, want %s and a problem that says that the node is behind", got, status)
			}
		}
		first, local := l.follow(""), l.follow("&consistency=local")
		l.lag.Store(int64(time.Hour))
		time.Sleep(11 * time.Second)
		sentAway(first(), "OK")
		time.Sleep(time.Minute)
		sentAway(l.follow("")(), "Service Unavailable")

		l.lag.Store(0)
		time.Sleep(6 * time.Second)
		rounds := l.rounds.Load()
		time.Sleep(time.Minute)
		if got := l.rounds.Load() - rounds; got != 0 {
			t.Errorf("the leader was asked %d times for a local subscriber", got)
		}
		if got := l.follow("")() + local(); got != "" {
			t.Errorf("after the node has caught up: %s", got)
		}
	})
}

func TestFollow_NotBehind(t *testing.T) {
	for _, c := range []struct {
		name, leader, next   string // next becomes the leader after 7 seconds
		patience, lag, lasts time.Duration
	}{
		{"busy follower", otherServer, otherServer, 5 * time.Second, 4 * time.Second, time.Minute},
		{"slow leader", memnode.Server, memnode.Server, 5 * time.Second, time.Hour, time.Minute},
		{"election", otherServer, "node-3~00000003", 5 * time.Second, time.Hour, 8 * time.Second},
		{"more patience than one read has", otherServer, otherServer, time.Minute, time.Hour, 100 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLaggingNode(t, c.leader, c.patience)
				ended := l.follow("")
				l.lag.Store(int64(c.lag))
				time.Sleep(7 * time.Second)
				l.leader.Store(c.next)
				time.Sleep(c.lasts - 7*time.Second)
				l.lag.Store(0)
				time.Sleep(2 * c.patience)
				if got := ended(); got != "" {
					t.Errorf("the subscription ended: %s", got)
				}
			})
		})
	}
}

func TestFollow_Superseded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLaggingNode(t, memnode.Server, 5*time.Second)
		open, openLocal := l.follow(""), l.follow("&consistency=local")
		l.superseded.Store(true)
		late, lateLocal := l.follow(""), l.follow("&consistency=local")
		time.Sleep(time.Minute)
		for status, got := range map[string]string{"OK": open(), "Service Unavailable": late()} {
			if !strings.HasPrefix(got, status) || !strings.Contains(got, "urn:cairn:error:no-leader") {
				t.Errorf("got %q, want %s and a no-leader problem", got, status)
			}
		}
		l.superseded.Store(false)
		if got := openLocal() + lateLocal() + l.follow("")(); got != "" {
			t.Errorf("a subscription that should stay open ended with %s", got)
		}
	})
}
