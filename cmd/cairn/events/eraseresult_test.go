package events

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"cairn/client"
)

func TestVerifyWithin_GivesUp(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"id":"e","gone":false,"nodes":[{"node":"node-1","gone":false}]}`)
	}))
	defer node.Close()
	c, err := client.New(client.Config{Nodes: []string{node.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = verifyWithin(t.Context(), c, 10*time.Millisecond, client.ErasureRequest{Stream: "user-1"}, client.Erasure{ID: "e"})
	if err == nil || !strings.Contains(err.Error(), "not verified within 10ms") {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestWriteNodes_SeveralReasons(t *testing.T) {
	const text = "first\nsecond"
	var b strings.Builder
	writeNodes(&b, &client.Erasure{Nodes: []client.ErasureNode{
		{Phase: "archive", Waiting: text, Archive: &client.ErasureArchive{Reason: text}}, {Phase: "log", Failure: text}, {Failure: text}, {Error: text},
	}})
	if strings.Count(b.String(), "first; second") != 5 {
		t.Errorf("got\n%swant the reasons on one line, five times", &b)
	}
}
