package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"cairn/jepsen-lite/history"
)

// The CPU time of the harness and its nodes, including exited ones, is not attributed to other processes.
func TestWork_Others(t *testing.T) {
	proc := t.TempDir()
	if err := os.Symlink("7", filepath.Join(proc, "self")); err != nil {
		t.Fatal(err)
	}
	read := func(files map[string]string) work {
		t.Helper()
		for name, text := range files {
			file := filepath.Join(proc, name)
			if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		w, err := readWork(proc)
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	before := read(map[string]string{
		"stat":   "cpu  100 0 0 100 0 0 0 0 50 0\ncpu0 100 0 0 100 0 0 0 0 50 0\n",
		"7/stat": "7 (jepsen lite) S 1 7 7 0 -1 0 0 0 0 0 10 0 0 0 20 0\n",
		"8/stat": "8 (cairn) 7) S 7 7 7 0 -1 0 0 0 0 0 5 5 0 0 20 0\n",
		"9/stat": "9 (compile) R 1 7 7 0 -1 0 0 0 0 0 50 0 0 0 20 0\n",
	})
	// Of 200 CPU ticks, 40 are idle, 10 belong to the harness, 20 to an exited node and 30 to a running node.
	after := read(map[string]string{
		"stat":   "cpu  200 20 20 130 10 0 0 20 50 0\n",
		"7/stat": "7 (jepsen lite) S 1 7 7 0 -1 0 0 0 0 0 10 10 15 5 20 0\n",
		"8/stat": "8 (cairn) 7) S 7 7 7 0 -1 0 0 0 0 0 25 15 0 0 20 0\n",
		"9/stat": "9 (compile) R 1 7 7 0 -1 0 0 0 0 0 150 0 0 0 20 0\n",
	})
	if got := after.others(&before); got != 0.5 {
		t.Errorf("others took %v of the machine, want a half", got)
	}
	if got := after.others(&after); got != 0 {
		t.Errorf("others took %v in no time", got)
	}
}

// The measurement also works with the real /proc.
func TestWatchOthers(t *testing.T) {
	if _, err := readWork("/proc"); err != nil {
		t.Fatal(err)
	}
	watchOthers().stop()
}

// A timeout is extended by the CPU time that other processes use. A run's record includes only the measurements since its start.
func TestOthers_Patience(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &others{begun: time.Now()}
		lasts := func() time.Duration {
			begun := time.Now()
			ctx, cancel := o.patience(t.Context(), 10*time.Second)
			defer cancel()
			<-ctx.Done()
			return time.Since(begun)
		}
		if got := lasts(); got != 10*time.Second {
			t.Errorf("on a quiet machine it lasts %v", got)
		}
		o.add(history.Busy{At: 10 * time.Second, Others: 0.8})
		if got := lasts(); got < 49*time.Second || got > 51*time.Second {
			t.Errorf("with a fifth of the machine it lasts %v", got)
		}
		o.add(history.Busy{At: 30 * time.Second, Others: 0.5})
		now := time.Since(o.begun) - 20*time.Second // the run started 20 s after measuring began
		if got := o.of(now); len(got) != 1 || got[0] != (history.Busy{At: 10 * time.Second, Others: 0.5}) {
			t.Errorf("the record has %+v", got)
		}
	})
}

// A backlog may take any time while it shrinks. One that only fluctuates runs into the timeout.
func TestOthers_Draining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, remaining, cancel := new(others).draining(t.Context(), 10*time.Second)
		defer cancel()
		seconds := 0
		for ; ctx.Err() == nil && seconds < 100; seconds++ {
			remaining(max(100-seconds, 40+seconds%2))
			time.Sleep(time.Second)
		}
		if seconds < 70 || seconds > 73 {
			t.Errorf("cancelled after %d s, want 10 s after the backlog stopped shrinking at 60 s", seconds)
		}
	})
}
