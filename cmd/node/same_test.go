package main

import (
	"os/exec"
	"strings"
	"testing"
)

// 'cairn serve' has the same output, exit codes and shutdown behaviour as cairn-node.
func TestServe_IsCairnNode(t *testing.T) {
	t.Parallel()
	binary, err := commandBinary()
	must(t, err)
	answer := func(program string, args ...string) (string, int) {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Env = plainEnvironment()
		out, _ := cmd.CombinedOutput()
		return string(out), cmd.ProcessState.ExitCode()
	}
	for _, args := range [][]string{{"-help"}, {"--help"}, {"-h"}, {"-nonsense"}, {"-http", "x"}, {"data"}, {"-expect=0", "-raft", "here"}} {
		want, code := answer(nodeBinary, args...)
		if got, is := answer(binary, append([]string{"serve"}, args...)...); got != want || is != code {
			t.Errorf("%v: exit code %d, want %d:\n%s", args, is, code, got)
		}
	}
	want, _ := answer(nodeBinary, "-help")
	if got, _ := answer(binary, "help", "serve"); got != want {
		t.Errorf("cairn help serve: %s", got)
	}
	if got, _ := answer(binary, "__complete", "serve", "--adv"); !strings.Contains(got, "--advertise-raft") {
		t.Errorf("completions of serve --adv: %s", got)
	}
	c := newCluster(t, 1)
	p := c.nodes[0]
	p.wrap = []string{"sh", "-c", "exec " + binary + ` serve "$@"`} // the cairn-node path becomes $0, so only the flags are passed on
	p.start()
	p.waitReady()
	p.stop()
	if out := p.out(); !strings.Contains(out, "msg=stopped") {
		t.Errorf("it did not end by itself:\n%s", tail(out))
	}
}
