package main

import (
	"strings"
	"testing"
)

func TestProcessList_Finished(t *testing.T) {
	n := newProcessNode(t)
	n.work(n.fulfil())
	n.place(1)
	n.place(2)
	n.add("order-1", "OrderPlaced", "order:1")
	n.soon("workflow list fulfil --outcome ignored", "order:1", "started nothing")
	n.says("process cancel fulfil order:1 --reason unwanted")
	n.says("process wake fulfil order:2")
	n.soon("workflow list fulfil --finished", "order:1", "cancelled", "unwanted")
	n.soon("workflow list fulfil --since 2001-01-01", "order:2", "failed", "not paid")
	for _, filter := range []string{"--outcome completed", "--until 2001-01-01", "--since 2201-01-01"} {
		if got := n.says("workflow list fulfil " + filter); strings.Contains(got, "order:") {
			t.Errorf("%s: got %s, want no process", filter, got)
		}
	}
	if code, _, errs := n.run(t, "", "process", "list", "--finished"); code == 0 || !strings.Contains(errs, "give a workflow name") {
		t.Errorf("without a name: exit %d, %s", code, errs)
	}
}
