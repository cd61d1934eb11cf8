package work

import (
	"strings"
	"testing"

	"cairn/client"
)

func TestBacklog_ShortensTheReason(t *testing.T) {
	p := &processes{delays: map[string]client.DelayedEvent{"order:1": {Key: "order:1", Reason: strings.Repeat("é", 2000)}}}
	p.group = &client.Group{}
	if got := p.backlog(); !strings.Contains(got, "é…)") || len(got) > 1000 {
		t.Errorf("the summary is %q, want a shortened reason", got)
	}
}
