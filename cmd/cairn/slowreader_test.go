package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/sample"
)

// A pager such as less stops reading the output for as long as its user likes. --timeout must limit only each request.
func TestLists_SurviveSlowReader(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	const timeout = 4 * time.Second
	for _, list := range []struct{ command, path, member, field string }{
		{"timer list", "/v1/timers", "timers", "id"},
		{"group list", "/v1/groups", "groups", "name"},
		{"group parked mailer", "/v1/groups/mailer/parked", "parked", "stream"},
	} {
		t.Run(list.command, func(t *testing.T) {
			t.Parallel()
			n := newTestNode(t)
			n.Replace("GET "+list.path, func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				if r.URL.Query().Has("last") {
					fmt.Fprintf(w, `{%q:[{%q:"last"}]}`, list.member, list.field)
					return
				}
				// The item exceeds the output buffer, so the command blocks before it requests the next page.
				fmt.Fprintf(w, `{%q:[{%q:%q}],"next":"%s?last=true"}`, list.member, list.field, strings.Repeat("x", 1<<17), list.path)
			})

			var stdout, stderr strings.Builder
			pager := writerFunc(func(b []byte) {
				if stdout.Len() == 0 {
					<-time.After(timeout)
				}
				stdout.Write(b)
			})
			args := append(strings.Fields(list.command), "--node", n.url, "--output", "json", "--timeout", timeout.String())
			err := run(t.Context(), args, strings.NewReader(""), pager, &stderr)
			if err != nil || !strings.Contains(stdout.String(), `"last"`) {
				t.Errorf("got %d bytes, %v, %s; want both pages", stdout.Len(), err, stderr.String())
			}
		})
	}
}
