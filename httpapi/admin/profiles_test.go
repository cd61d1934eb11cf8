package admin_test

import (
	"bytes"
	"context"
	"errors"
	"net/http/httptest"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/fsm/access"
	"cairn/httpapi/admin"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

// unnoticed is a context whose Done channel never closes, although it still reports its cancellation cause.
type unnoticed struct{ context.Context }

func (unnoticed) Done() <-chan struct{} { return nil }

// Revoking a user cancels both the request's context and its Ending context, and a running CPU profile may notice either first.
// This test forces Ending. The error must report the revocation, although shutdown also cancels Ending.
func TestProfile_RevokedUser(t *testing.T) {
	node := apitest.Serve(t, apitest.NewNode()).RequestNode()
	x, _ := node.Begin(httptest.NewRecorder(), httptest.NewRequest("GET", "/debug/pprof/profile", nil), false)
	defer x.End()
	x.Caller = &access.Caller{Number: 9, User: 8, Name: "co:ann"} // the log has no such user
	x.Access.EndWithToken()
	x.Request = x.Request.WithContext(unnoticed{x.Request.Context()})
	node.CheckCallers()
	err := admin.ProfileProcessor(x, new(bytes.Buffer), time.Minute)
	if p, ok := errors.AsType[*request.Problem](err); !ok || p.Code != api.CodeUnauthenticated {
		t.Errorf("got %v, want %s", err, api.CodeUnauthenticated)
	}
}
