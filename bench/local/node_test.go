//go:build unix

package local

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestNode(t *testing.T) {
	n, err := NewNode("node-1", t.TempDir(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	End(syscall.SIGTERM, n) // a no-op, because the node has not started
	if err := n.Start("/bin/sh", "-c", "echo started; exec sleep 100"); err != nil {
		t.Fatal(err)
	}
	err = Await(t.Context(), time.Minute, []*Node{n}, func(context.Context) error {
		if text, err := os.ReadFile(n.Log); err != nil || string(text) != "started\n" {
			return errors.Join(err, errors.New("nothing printed yet"))
		}
		return nil
	})
	if err != nil || n.PID() == 0 {
		t.Errorf("%v, PID %d", err, n.PID())
	}
	End(syscall.SIGTERM, n)
	err = Await(t.Context(), time.Minute, []*Node{n}, func(context.Context) error { return errors.New("nobody there") })
	if err == nil || !strings.Contains(err.Error(), "node-1 has ended") {
		t.Errorf("got %v", err)
	}
}
