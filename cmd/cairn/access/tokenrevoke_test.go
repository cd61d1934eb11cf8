package access

import (
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// A revoked token cannot be restored, but the printed command creates one with the same permissions.
func TestUndoRevokeToken(t *testing.T) {
	token := client.Token{Name: "it's", Expires: time.Date(2999, 1, 2, 3, 4, 5, 0, time.UTC), Rights: event.Rights{Read: []string{"order-*"}, Append: []string{"order-*:OrderPlaced", "mail-*"}, Condition: true}}
	want := `  cairn token create 'it'\''s' --read 'order-*' --append 'order-*:OrderPlaced' --append 'mail-*' --condition --expires 2999-01-02T03:04:05Z` + "\n"
	if got := undoRevokeToken(&token); !strings.HasSuffix(got, want) {
		t.Errorf("got %s", got)
	}
}
