package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

// Every thread has the increased timer slack, including the Go runtime's first. The process keeps its name in ps and ss.
func TestProcess_CoarseTimers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.up()
	p := c.nodes[0]
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.pid())); err != nil || string(name) != "cairn-node\n" {
		t.Errorf("the process is called %q: %v", name, err)
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", p.pid()))
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		slack, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		switch {
		case errors.Is(err, syscall.EPERM) || errors.Is(err, os.ErrPermission):
			t.Skip("only root may see the timers of other processes")
		case errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH): // the thread has ended
		case err != nil:
			t.Fatal(err)
		case strings.TrimSpace(string(slack)) != "2000000":
			t.Errorf("thread %s may wake %s ns late", thread.Name(), slack)
		}
	}
}
