package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/client/process"
)

func TestProcessRerun(t *testing.T) {
	n := newProcessNode(t)
	var fixed atomic.Bool
	var mu sync.Mutex
	keys := map[string]map[string]bool{} // the idempotency keys by step type; guarded by mu
	step := func(typ string) func(context.Context, *process.Step) (any, error) {
		return func(_ context.Context, s *process.Step) (any, error) {
			mu.Lock()
			defer mu.Unlock()
			if keys[typ] == nil {
				keys[typ] = map[string]bool{}
			}
			keys[typ][s.Key] = true
			if typ == "Shipped" && !fixed.Load() {
				return nil, process.Failure("no van")
			}
			return nil, nil
		}
	}
	n.work(process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Strict: true, Run: func(p *process.Process) error {
		for _, typ := range []string{"Reserved", "Charged", "Shipped"} {
			if _, err := process.Do(p, typ, step(typ)); err != nil {
				return err
			}
			if typ == "Reserved" {
				process.OnFailure(p, "Released", step("Released"))
			}
		}
		return nil
	}})
	for order := 1; order <= 3; order++ {
		tag := fmt.Sprint("order:", order)
		n.add(fmt.Sprint("order-", order), "OrderPlaced", tag)
		n.soon("workflow list fulfil --finished", tag, "no van")
	}
	fixed.Store(true)

	fails := func(line, want string) {
		t.Helper()
		if code, _, errs := n.run(t, "", strings.Fields(line)...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %s; want an error with %q", line, code, errs, want)
		}
	}
	fails("workflow retry fulfil order:1", "cairn workflow rerun fulfil order:1")
	fails("workflow rerun fulfil", "--matching")
	fails("workflow rerun other order:1", "no workflows other")
	fails("workflow rerun fulfil order:1 --undoes Released", "COMPENSATION=STEP")
	fails("workflow rerun fulfil --matching van", "order:3 was compensated by Released")
	fails("workflow rerun fulfil --matching lorry", "no failed workflow matches")
	for _, selection := range []string{"order:1", "--matching van"} {
		line := "workflow rerun fulfil " + selection + " --undoes Released=Reserved "
		fails(line+"--undoes Released=Chraged", "no selected workflow has recorded Chraged")
		fails(line+"--undoes Relaesed=Charged", "no selected workflow has recorded Relaesed")
		fails(line+"--repeat Chraged", "no selected workflow has recorded Chraged")
	}

	if _, err := n.client.RerunProcess(t.Context(), "fulfil", "order:1", client.RerunOptions{Undoes: map[string][]string{"Released": {"Reserved"}}}); err != nil {
		t.Fatal(err)
	}
	const runbook = "workflow rerun fulfil order:2 --undoes Released= --undoes Refunded=Charged"
	fails(runbook, "add --allow-unrecorded")
	fails("workflow rerun fulfil order:2 --allow-unrecorded --undoes Released=Resreved", "nothing named Resreved")
	n.expect(n.says(runbook+" --allow-unrecorded"), "It keeps Reserved, Charged")
	many := "workflow rerun fulfil --matching van --since 2001-01-01T00:00:00Z --undoes Released=Reserved"
	if got, want := n.says(many), "order:3 runs again. It keeps Charged. It repeats Reserved if the code gets there\n"; got != want {
		t.Errorf("%s prints %q, want %q", many, got, want)
	}
	fails(many, "no failed workflow matches")
	for order := 1; order <= 3; order++ {
		n.soon("workflow list fulfil --finished", fmt.Sprint("order:", order), "completed")
	}
	n.soon("workflow list fulfil --outcome failed", "order:1", "failed, rerun")

	mu.Lock()
	defer mu.Unlock()
	for typ, want := range map[string]int{"Reserved": 5, "Charged": 3, "Shipped": 3, "Released": 3} {
		if got := len(keys[typ]); got != want {
			t.Errorf("%s has run with %d idempotency keys, want %d", typ, got, want)
		}
	}
}

// One compensation undoes two steps, of which the older workflow has reached only the first.
func TestProcessRerun_StepOfSomeWorkflows(t *testing.T) {
	n := newProcessNode(t)
	var charges atomic.Bool
	succeed := func(context.Context, *process.Step) (any, error) { return nil, nil }
	n.work(process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Run: func(p *process.Process) error {
		if _, err := process.Do(p, "Reserved", succeed); err != nil {
			return err
		}
		process.OnFailure(p, "Cancelled", succeed)
		if charges.Load() {
			if _, err := process.Do(p, "Charged", succeed); err != nil {
				return err
			}
		}
		return process.Failure("no van")
	}})
	for order := 1; order <= 2; order++ {
		tag := fmt.Sprint("order:", order)
		n.add(fmt.Sprint("order-", order), "OrderPlaced", tag)
		n.soon("workflow list fulfil --finished", tag, "no van")
		charges.Store(true)
	}
	got := n.says("workflow rerun fulfil --matching van --undoes Cancelled=Reserved --undoes Cancelled=Charged")
	want := "order:1 runs again. It repeats Reserved if the code gets there. It has recorded nothing named Charged\norder:2 runs again. It repeats Reserved, Charged if the code gets there\n"
	if got != want {
		t.Errorf("the rerun prints %q, want %q", got, want)
	}
}
