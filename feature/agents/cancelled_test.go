package agents

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"

	"cairn/client"
)

// A cancelled call gets no response, because the client no longer expects one. Other calls are unaffected.
func TestServe_CancelledCall(t *testing.T) {
	n := node(t)
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fromAgent, toTools := io.Pipe()
	fromTools, toAgent := io.Pipe()
	ended := make(chan error, 1)
	go func() { ended <- Serve(t.Context(), c, Options{}, fromAgent, toAgent) }()
	answers := bufio.NewScanner(fromTools)
	answers.Buffer(nil, 1<<20)
	say := func(format string, args ...any) {
		if _, err := fmt.Fprintf(toTools, format+"\n", args...); err != nil {
			t.Fatal(err)
		}
	}
	hear := func(id string) {
		t.Helper()
		if !answers.Scan() || !strings.Contains(answers.Text(), `"id":`+id) {
			t.Fatalf("the answer to %s is %.200q, %v", id, answers.Text(), answers.Err())
		}
	}
	say(`{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`)
	hear("1")
	say(`{"jsonrpc":"2.0","method":"notifications/initialized"}`)
	for _, id := range []string{`2`, `"two"`} {
		say(`{"jsonrpc":"2.0","id":%s,"method":"tools/call","params":{"name":"find_events","arguments":{"stream":"a","after":"1","wait":25}}}`, id)
		say(`{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":%s}}`, id)
	}
	say(`{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":1}}`) // this cancellation arrives after the response
	for i := range 20 {                                                                  // gives any responses to the cancelled calls time to arrive
		id := fmt.Sprint(10 + i)
		say(`{"jsonrpc":"2.0","id":%s,"method":"tools/call","params":{"name":"find_events","arguments":{"stream":"a"}}}`, id)
		hear(id)
	}
	if err := toTools.Close(); err != nil {
		t.Fatal(err)
	}
	if answers.Scan() {
		t.Errorf("there was one more answer: %s", answers.Text())
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
