package main

import (
	"strings"
	"testing"

	"cairn/event"
)

func TestExpire(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	if out := f.ok(t, "", "expire", "-o", "text"); !strings.Contains(out, "there are no expiry rules") {
		t.Errorf("without a rule: %s", out)
	}
	for _, stream := range []string{"session-1", "session-2", "order-1"} {
		f.Add(event.Event{Stream: stream, Type: "Said"})
	}
	for range 90 { // each event advances the node's clock by one second
		f.Add(event.Event{Stream: "session-3", Type: "Said"})
	}
	f.ok(t, "", "group", "put", "mailer", "--category", "session", "--start", "beginning")
	const due = "2 streams of category session had no event for 1m, and would expire immediately\nof these, some wait: 2 for group mailer\n"
	if out := f.ok(t, "", "expire", "session", "--after", "60s", "--dry-run", "-o", "text"); !strings.HasSuffix(out, due) {
		t.Errorf("a dry run: %s", out)
	}
	if out := f.ok(t, "", "expire", "session", "--after", "30d", "--dry-run", "-o", "json"); out != `{"category":"session","after":"30d","streams":0}`+"\n" {
		t.Errorf("a dry run in JSON: %s", out)
	}
	if code, _, errs := f.run(t, "", "expire", "session", "--after", "1m"); code != 1 || !strings.Contains(errs, due) || !strings.Contains(errs, "--yes") {
		t.Errorf("without a terminal and --yes: %d %s", code, errs)
	}
	if out := f.ok(t, "", "expire", "-o", "json"); !strings.Contains(out, `"rules":[]`) {
		t.Errorf("after a refusal: %s", out)
	}
	if code, out, errs := f.run(t, "", "expire", "session", "--after", "1m", "--yes", "-o", "text"); code != 0 || !strings.Contains(out, "expires 1m after its last event") {
		t.Errorf("a rule: %d %s %s", code, out, errs)
	}
	if out := f.ok(t, "", "expire", "-o", "text"); !strings.Contains(out, "2 streams") || !strings.Contains(out, "2 for group mailer") {
		t.Errorf("the list: %s", out)
	}
	f.ok(t, "", "expire", "session", "--never")
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"session", "--never"}, 1, "has no expiry rule"},
		{[]string{"session"}, 2, "--after 30d"},
		{[]string{"session", "--after", "1d", "--never"}, 2, "--never"},
		{[]string{"--after", "1d"}, 2, "name the category"},
		{[]string{"session-1", "--after", "1d", "--yes"}, 1, "has a '-'"},
		{[]string{"session", "--after", "soon", "--yes"}, 1, "such as 12h or 30d"},
	} {
		if code, _, errs := f.run(t, "", append([]string{"expire"}, test.args...)...); code != test.code || !strings.Contains(errs, test.want) {
			t.Errorf("%q: %d %s", test.args, code, errs)
		}
	}
}
