package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cairn/client/process"
)

// Order 8 passes a marker and then waits. The code is rolled back, and the change is declared before the payment arrives.
func TestProcessRetry_Recorded(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	version := func(hasBonus bool) process.Definition {
		return process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Hears: []string{"Paid"}, Strict: true, Run: func(p *process.Process) error {
			if hasBonus && p.Begun.Stream == "order-8" && p.FromNowOn("bonus") {
				if _, err := process.Do(p, "BonusPaid", nothing); err != nil {
					return err
				}
			}
			if p.Named("payment").WaitFor(time.Hour, "Paid") == nil {
				return process.Failure("not paid")
			}
			_, err := process.Do(p, "Shipped", nothing)
			return err
		}}
	}
	stop := n.work(version(true))
	n.place(7)
	n.place(8)
	stop()
	timer := n.timer("order:8")

	for _, part := range []string{"bonus", "BonusPaid"} {
		listed := n.says("workflow list fulfil --recorded " + part)
		n.expect(listed, "order:8", "waits for Paid")
		n.expectNo(listed, "order:7")
	}
	for line, want := range map[string]string{
		"list --recorded bonus":                         "requires a workflow name",
		"retry fulfil order:8":                          "nothing to be tried again",
		"retry fulfil --recorded bonus":                 "requires --removed",
		"retry fulfil --recorded bouns --removed bonus": "no unfinished workflow",
		"retry fulfil --recorded bonus --removed bouns": "nothing named bouns",
	} {
		if code, _, errs := n.run(t, "", strings.Fields("workflow "+line)...); code == 0 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %s; want an error with %q", line, code, errs, want)
		}
	}

	n.work(version(false))
	n.expectNo(n.says("workflow retry fulfil --recorded bonus --removed bonus --removed BonusPaid"), "order:7")
	n.awaitHandled("fulfil")
	if got := n.timer("order:8"); got != timer {
		t.Errorf("the wait has the timer %s, want it to keep %s", got, timer)
	}
	n.add("order-8", "Paid", "order:8")
	n.soon("read fulfil-8", "Shipped")
}

func TestProcessStart_AfterSeek(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("workflow define fulfil --key order --begins OrderPlaced --hears Paid")
	n.add("order-7", "OrderPlaced", "order:7")
	n.add("order-7", "Paid", "order:7")
	_, last := n.Machine.Applied()
	n.says("group seek fulfil --after", fmt.Sprint(last))
	n.expect(n.says("workflow start fulfil order:7"), "order:7 starts with the OrderPlaced")
	n.work(n.fulfil())
	n.soon("read fulfil-7", "Shipped")
}
