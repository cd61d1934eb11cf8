package request

import (
	"context"
	"net/http/httptest"
	"testing"

	"cairn/fsm/access"
)

// Pausing a token ends its waiting requests, including those of a signed-in user.
func TestEndWithToken_PauseEndsWaitingRequest(t *testing.T) {
	n := &Node{Ending: t.Context(), watched: watched{ends: map[*Exchange]func(error){}}}
	x := &Exchange{Node: n, Request: httptest.NewRequest("GET", "/", nil), Caller: &access.Caller{Number: 7, User: 6}}
	x.Access.x = x
	x.Ending, x.Meter.endWaiting = context.WithCancel(n.Ending)
	x.Access.EndWithToken()
	x.Meter.endWaiting()
	if x.Ending.Err() == nil {
		t.Error("it goes on waiting")
	}
}
