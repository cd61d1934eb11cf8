package client

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
	"cairn/event"
)

// All nodes change their addresses, one at a time, while a client writes to the leader.
func TestFaults_AllNodesMove(t *testing.T) {
	var mu sync.Mutex
	var urls [3]string
	leader := 0
	node := func(i int) string {
		return clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			now, lead := urls, leader
			mu.Unlock()
			if "http://"+r.Host != now[i] {
				clienttest.Abort() // the node no longer listens at this address
			}
			w.Header().Set(headerLeader, now[lead])
			if r.URL.Path == "/v1/cluster" {
				fmt.Fprintf(w, `{"log":"l","leader":"%d","members":[{"id":"0","http":%q},{"id":"1","http":%q},{"id":"2","http":%q}]}`, lead, now[0], now[1], now[2])
				return
			}
			_, _ = io.WriteString(w, clienttest.Accepted)
		})
	}
	for i := range urls {
		urls[i] = node(i)
	}
	c := newClient(t, func(c *Config) { c.Fixed = false }, urls[0])
	for round := range 6 {
		if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent()); err != nil {
			t.Fatalf("after %d moves: %v", round, err)
		}
		next := node(round % 3)
		mu.Lock()
		urls[round%3], leader = next, (round+1)%3 // a node transfers leadership before it moves
		mu.Unlock()
		c.nodes.mu.Lock()
		c.nodes.learned = c.nodes.learned.Add(-learnAgain) // simulates that time passes
		c.nodes.mu.Unlock()
	}
}

// A slow response does not time out while its bytes keep arriving.
func TestFaults_SlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pieces = 100
		slow := clienttest.RoundTripper(func(r *http.Request) (*http.Response, error) {
			body, answer := io.Pipe()
			go func() {
				if r.Body != nil { // 4 Mbit per second
					sent, _ := io.Copy(io.Discard, r.Body)
					time.Sleep(time.Duration(sent) * time.Second / (500 << 10))
				}
				text := clienttest.Accepted + strings.Repeat(" ", 1<<20)
				if r.Method == http.MethodGet {
					text = `{"events":[` + readEvent(1) + `]}` + strings.Repeat(" ", 1<<20)
				}
				for i := range pieces {
					time.Sleep(time.Second)
					if _, err := io.WriteString(answer, text[i*len(text)/pieces:(i+1)*len(text)/pieces]); err != nil {
						return
					}
				}
				answer.Close()
			}()
			return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: body, Request: r}, nil
		})
		c, err := New(Config{Nodes: []string{"a:1"}, Fixed: true, Transport: slow, RetryFor: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if p, err := c.ReadStream(t.Context(), "a", ReadOptions{}); err != nil || len(p.Events) != 1 {
			t.Errorf("a large answer: %v", err)
		}
		large := []event.Event{{Type: "T", Data: []byte(`"` + strings.Repeat("x", 1<<20) + `"`)}, {Type: "T", Data: []byte(`"` + strings.Repeat("x", 900<<10) + `"`)}}
		if _, err := c.Append(t.Context(), "a", large); err != nil {
			t.Errorf("a large append: %v", err)
		}
	})
}
