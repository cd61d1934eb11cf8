package main

import (
	"encoding/json"
	"regexp"
	"testing"

	"cairn/client"
)

func TestTop(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.ok(t, `{"name":"plain"}`, "projection", "apply", "-f", "-")
	n.ok(t, `{"name":"guarded","guards":{"*":[{"rule":"true"}]}}`, "projection", "apply", "-f", "-")
	for range 2 { // twice, because a batch's duration is recorded only after its rows are readable
		n.ok(t, "", "append", "a-1", "--type", "Paid")
		n.ok(t, "", "projection", "rows", "plain")
	}
	var u client.Usage
	if err := json.Unmarshal([]byte(n.ok(t, "", "top", "--for", "1ms", "-o", "json")), &u); err != nil || len(u.Projections) != 2 {
		t.Fatalf("got %+v, %v", u, err)
	}
	for _, p := range u.Projections {
		if (p.Total.Guards > 0) != (p.Name == "guarded") || p.Name == "plain" && p.Total.Folding == 0 {
			t.Errorf("got %+v", p)
		}
	}
	got := n.ok(t, "", "top", "--total", "-o", "text")
	if !regexp.MustCompile(`(?s)^TOKEN +REQUESTS +APPENDED .*\n\(none\) +\d+ +2 .*PROJECTION +GUARDS.*guarded`).MatchString(got) {
		t.Errorf("got\n%s", got)
	}
}
