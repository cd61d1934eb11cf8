package trial

import (
	"strings"
	"testing"
	"time"
)

func TestAttempt_CountsUnlistedRefusals(t *testing.T) {
	for events, want := range map[int]string{10: "", 11: "guards would reject 11 of the tested events; only the newest 10 are listed"} {
		m := newNode(t)
		for range events {
			m.append(amount("a-1", "Withdrawn", "1"))
		}
		_, head := m.Applied()
		a, err := Begin(t.Context(), m.Machine, []byte(accountDefinition), 0, head, true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.Fold(t.Context(), time.Minute); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(a.Warnings(), "\n"); got != want {
			t.Errorf("%d events: got the warnings %q, want %q", events, got, want)
		}
	}
}
