package reads

import (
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
)

// laggingNode is a server in virtual time that can fall behind.
type laggingNode struct {
	*testNode
	t      *testing.T
	serve  http.HandlerFunc
	behind atomic.Pointer[time.Time] // since when; nil if it is not
	open   sync.WaitGroup

	superseded atomic.Bool
}

func newLaggingNode(t *testing.T, patience time.Duration) *laggingNode {
	l := &laggingNode{testNode: newNode(t), t: t}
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

func (l *laggingNode) BehindFor() time.Duration {
	if since := l.behind.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

func (l *laggingNode) Superseded() error {
	if l.superseded.Load() {
		return cluster.ErrNoLeader
	}
	return nil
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

// A node that stays behind disconnects its subscribers, and rejects new ones until it has caught up.
func TestFollow_Behind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLaggingNode(t, 5*time.Second)
		sentAway := func(got, status string) {
			t.Helper()
			if !strings.HasPrefix(got, status) || !strings.Contains(got, "urn:cairn:error:no-leader") || !strings.Contains(got, "behind other nodes for 5s") {
				t.Fatalf("got %q, want %s and a problem that says that the node is behind", got, status)
			}
		}
		first, local := l.follow(""), l.follow("&consistency=local")
		l.behind.Store(new(time.Now()))
		time.Sleep(5 * time.Second)
		sentAway(first(), "OK")
		time.Sleep(time.Minute)
		sentAway(l.follow("")(), "Service Unavailable")

		l.behind.Store(nil)
		time.Sleep(time.Second)
		if got := l.follow("")() + local(); got != "" {
			t.Errorf("after the node has caught up: %s", got)
		}
	})
}

func TestFollow_BrieflyBehind(t *testing.T) {
	for _, patience := range []time.Duration{5 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			l := newLaggingNode(t, patience)
			ended := l.follow("")
			for range 3 {
				l.behind.Store(new(time.Now()))
				time.Sleep(patience - time.Millisecond)
				l.behind.Store(nil)
				time.Sleep(time.Second)
			}
			if got := ended(); got != "" {
				t.Errorf("with a patience of %s, the subscription ended: %s", patience, got)
			}
		})
	}
}

func TestFollow_Superseded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLaggingNode(t, 5*time.Second)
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
