package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"cairn/httpapi"
	"cairn/httpapi/memserver"
)

// The cluster's clock is an hour ahead of the local one. Durations are relative to the cluster's time.
func TestDurations_UseClusterTime(t *testing.T) {
	t.Parallel()
	ahead := func() time.Time { return time.Now().Add(time.Hour) }
	n := &testNode{Server: memserver.New(t, func(o *httpapi.Options) { o.Now = func() int64 { return ahead().UnixNano() } })}
	n.url = n.URL
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("the secret of the cluster"), 0o600); err != nil {
		t.Fatal(err)
	}
	for what, ask := range map[string]func() time.Time{
		"append --at": func() time.Time {
			return n.timeIn(t, "at", "append", "order-7", "--type", "PaymentTimedOut", "--at", "2h")
		},
		"token create --expires": func() time.Time {
			return n.timeIn(t, "expires", "token", "create", "billing", "--read", "order-*", "--expires", "2h", "--secret-file", secret, "-o", "json")
		},
	} {
		from := ahead().Add(2*time.Hour - time.Second)
		if at := ask(); at.Before(from) || at.After(ahead().Add(2*time.Hour+time.Second)) {
			t.Errorf("%s 2h is at %s, want %s", what, at, from)
		}
	}
}

// timeIn runs a command and returns the time in one field of its output.
func (n *testNode) timeIn(t *testing.T, member string, args ...string) time.Time {
	t.Helper()
	var out map[string]any
	if err := json.Unmarshal([]byte(n.ok(t, "", args...)), &out); err != nil {
		t.Fatal(err)
	}
	text, _ := out[member].(string)
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatalf("%s of %v: %v", member, out, err)
	}
	return at
}
