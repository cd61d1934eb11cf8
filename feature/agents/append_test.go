package agents

import (
	"strings"
	"testing"

	"cairn/httpapi/memserver"
)

func TestAppend_OneAnswerPerKey(t *testing.T) {
	each(t, func(t *testing.T, _ *memserver.Server, a *agent) {
		for _, c := range []struct{ key, stream, want string }{
			{"job-1", "task-1", "Appended"},
			{"job-1", "task-1", "already stored an answer"},
			{"job-1", "task-2", "already stored an answer"},
			{"job-2", "task-2", "Appended"},
		} {
			got := a.ask("append_events", arguments{"as": "Ada", "key": c.key, "looked_at": "0", "events": []any{arguments{"stream": c.stream, "type": "Done"}}})
			if !strings.Contains(got, c.want) {
				t.Errorf("%s in %s: got %s, want %q", c.key, c.stream, got, c.want)
			}
		}
	})
}
