package server

import (
	"bufio"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
)

// A blocked output delays neither writers nor an exit. Once it recovers, it receives the newest lines in order.
func TestLogOutput_Blocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fitting, excess = maxQueuedOutput / 1024, 10
		r, w := io.Pipe()
		o := &logOutput{to: w}
		fmt.Fprintln(o, "blocks the output")
		synctest.Wait()
		for i := range fitting + excess {
			fmt.Fprintf(o, "%1023d\n", i)
		}
		o.flush()
		lines := bufio.NewScanner(r)
		lines.Scan()
		for i := range fitting {
			if !lines.Scan() || lines.Text() != fmt.Sprintf("%1023d", excess+i) {
				t.Fatalf("line %d is %q", i, lines.Text())
			}
		}
		o.flush()
		if fmt.Fprintln(o, "recovered"); !lines.Scan() || lines.Text() != "recovered" {
			t.Errorf("got %q after the output recovered", lines.Text())
		}
		if got := o.dropped.Load(); got != excess {
			t.Errorf("counted %d dropped lines, want %d", got, excess)
		}
	})
}
