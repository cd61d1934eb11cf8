// Package testnode runs a single node for tests that need the real binary.
package testnode

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/internal/launch"
	"cairn/internal/testutil/testbin"
)

// HeartbeatTimeout is the -heartbeat-timeout of test clusters that run in real time, so that a busy machine causes no elections. It
// does not delay the replacement of a node that was stopped or killed.
const HeartbeatTimeout = 5 * time.Second

// Environment returns the environment for the node processes of a test cluster.
func Environment() []string {
	return append(launch.Environment(), "CAIRN_HEARTBEAT_TIMEOUT="+HeartbeatTimeout.String())
}

// Start runs `cairn dev --single` and returns the node's URL once it is ready. The node inherits the test's environment
// and stops when the test ends.
func Start(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "cairn")
	if err := testbin.Cairn(program); err != nil {
		t.Fatal(err)
	}
	var messages bytes.Buffer
	node := exec.Command(program, "dev", "--single")
	node.Stderr = &messages
	output, err := node.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p, err := launch.Start(node)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		launch.Stop(os.Interrupt, time.Minute, p)
		if end := p.Wait(); !end.Success() || t.Failed() {
			t.Logf("the node ended with %v and wrote: %s", end, &messages)
		}
	})
	address, err := bufio.NewReader(output).ReadString('\n')
	if err != nil {
		t.Fatalf("the node has no address: %v", err)
	}
	return strings.TrimSpace(address)
}
