package cli

import (
	"strings"
	"testing"

	"cairn/client/api"
)

func TestLogin_RenewsByWallClock(t *testing.T) {
	var c SavedContext
	c.SetSession(api.SignInProvider{}, api.Session{RenewAfter: 60})
	if at := c.Login.Renew.String(); strings.Contains(at, "m=") {
		t.Errorf("%s has a monotonic reading, which does not advance while the machine sleeps", at)
	}
}
