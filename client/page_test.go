package client

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cairn/client/internal/clienttest"
	"cairn/event"
)

func TestRead_BrokenEvent(t *testing.T) {
	node := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"events":[%s,{"position":"two"}],"head":2}`, readEvent(1))
	})
	c := newClient(t, nil, node)
	_, err := c.Events(clienttest.Context(t), event.Filter{}, ReadOptions{})
	for e, inTurn := range c.AllEvents(clienttest.Context(t), event.Filter{}, ReadOptions{}) {
		if e.Position != 0 || inTurn == nil || err == nil || inTurn.Error() != err.Error() || !strings.Contains(err.Error(), "event 1: position") {
			t.Errorf("got %+v, %v, and the page %v", e, inTurn, err)
		}
	}
}
