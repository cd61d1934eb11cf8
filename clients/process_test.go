package clients_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/httpapi/memserver"
	"cairn/internal/testutil/eventually"
)

// inPython is a worker that runs the steps of type Python, and leaves the others to a Go worker.
const inPython = `
import sys
from datetime import timedelta
from cairn_events import Cairn, Failure, RetryIn

def leave(step):
    raise RetryIn(0.02)

def fulfil(p):
    p.do("Go", leave)
    p.on_failure("PythonUndone", lambda step: "undone")
    charged = p.do("Python", lambda step: {"by": "Python", "amount": p.begun.data})
    p.on_failure("GoUndone", leave)
    p.wait("Paid", within=timedelta(hours=1))
    p.do("GoOnce", leave)
    p.do_once("PythonOnce", lambda step: charged)
    raise Failure("enough")

Cairn(sys.argv[1]).process("fulfil", fulfil, key="order", begins="OrderPlaced", hears="Paid", parallel=5)
`

// Go and Python workers resume each other's workflows. Each step succeeds in only one of them.
func TestWorkersInTwoLanguages(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip(err)
	}
	s := memserver.New(t, nil)
	s.Now = func() int64 { return time.Now().UnixNano() }
	c, err := client.New(client.Config{Nodes: []string{s.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)

	const orders = 10
	if _, err := c.DefineGroup(t.Context(), "fulfil", client.GroupDefinition{Key: "tag:order", Start: "beginning", Match: []byte(`{"types":["OrderPlaced","fulfil.Woken","Paid"]}`)}); err != nil {
		t.Fatal(err)
	}
	add := func(typ string) {
		for i := range orders {
			if _, err := c.Append(t.Context(), "order", []event.Event{{Type: typ, Data: fmt.Append(nil, i), Tags: []string{fmt.Sprint("order:", i)}}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	come := func(want string) {
		for i := range orders {
			got := ""
			eventually.TrueOr(t, func() bool {
				got = ""
				for e, err := range c.AllOfStream(t.Context(), fmt.Sprint("fulfil-", i), client.ReadOptions{}) {
					if err != nil && !client.IsNotFound(err) {
						t.Fatal(err)
					}
					got += strings.TrimPrefix(e.Type, "fulfil.") + " "
				}
				return got == want
			}, func() string { return fmt.Sprintf("order %d\n  got  %s\n  want %s", i, got, want) })
		}
	}

	ctx, stop := context.WithCancel(t.Context())
	worker := exec.CommandContext(ctx, python, "-c", inPython, s.URL)
	worker.Env, worker.Stderr = append(os.Environ(), "PYTHONPATH=python", "PYTHONDONTWRITEBYTECODE=1"), t.Output()
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- inGo.Work(ctx, c, client.WorkOptions{Parallel: 5}) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		_ = worker.Wait() // the error only reports the kill
	})

	add("OrderPlaced")
	come("Begun Go Python Waiting ")
	add("Paid")
	come("Begun Go Python Waiting Waited GoOnce Started PythonOnce GoUndone PythonUndone Ended ")
}

// inGo is the Go counterpart of inPython.
var inGo = process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Hears: []string{"Paid"}, Run: func(p *process.Process) error {
	do := func(_ context.Context, s *process.Step) (string, error) { return s.Key, nil }
	leave := func(context.Context, *process.Step) (any, error) {
		return nil, client.RetryIn(20*time.Millisecond, "Python does it")
	}
	if _, err := process.Do(p, "Go", do); err != nil {
		return err
	}
	process.OnFailure(p, "PythonUndone", leave)
	if _, err := process.Do(p, "Python", leave); err != nil {
		return err
	}
	process.OnFailure(p, "GoUndone", do)
	p.WaitFor(time.Hour, "Paid")
	if _, err := process.Do(p, "GoOnce", do); err != nil {
		return err
	}
	if _, err := process.Do(p, "PythonOnce", leave); err != nil {
		return err
	}
	return process.Failure("enough")
}}
