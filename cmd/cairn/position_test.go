package main

import (
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/event"
)

// After a restore, positions of the old log are valid only up to the last common one. Every command that accepts a position
// also accepts its log ID.
func TestPositions_AfterRestore(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.ok(t, "", "group", "put", "mailer", "--type", "OrderPlaced", "--lease", "1s") // the server may still lease an event to a stopped worker
	for _, id := range []string{"a", "b", "c"} {
		n.append(event.Event{Stream: "order-" + id, Type: "OrderPlaced", ID: id})
	}
	old := n.Machine.LogID()
	n.Restore("01a29996-0000-7000-8000-000000000000", 4)
	n.append(event.Event{Stream: "order-d", Type: "OrderPlaced", ID: "d"})
	if out := n.ok(t, "", "cluster", "status", "-o", "text"); !strings.Contains(out, "\nconsumer groups and timers are paused until 'cairn resume'") {
		t.Errorf("the status doesn't say that groups wait:\n%s", out)
	}
	if _, errs := n.work(t, func() bool { return len(n.Requests("/lease")) > 0 }, "work", "mailer", "--", "true"); !strings.HasPrefix(errs, "consumer groups and timers are paused") {
		t.Errorf("the worker doesn't say why it waits: %s", errs)
	}
	n.ok(t, "", "resume")
	if out := n.ok(t, "", "cluster", "status", "-o", "text"); strings.Contains(out, "resume") {
		t.Errorf("groups still wait:\n%s", out)
	}
	for _, line := range []string{
		"read --position AT", "read --all --from AT", "group retry mailer AT", "group drop mailer 2 AT", "projection try -f - --after AT",
		"tail --after AT -n 1", "export --after AT", "state order-b --at-position AT", "group seek mailer --after AT",
	} {
		for _, at := range []string{"4", "5"} {
			args := strings.Fields(strings.ReplaceAll(line, "AT", at+"@"+old))
			code, _, errs := n.run(t, "name: orders", args...)
			if at == "4" && code != 0 || at == "5" && (code != cli.ExitError || !strings.Contains(errs, old)) {
				t.Errorf("%q: exit %d, %s", args, code, errs)
			}
		}
	}
}
