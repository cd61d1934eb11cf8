package cairntest

import (
	"bufio"
	"cmp"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"cairn/client"
)

// script keeps the node running until its input closes, so a killed test leaves no node behind.
const script = `echo "$CAIRN_NODE"; exec cat`

// Start calls [StartNode], and returns a client for the node. The client is closed when the test ends.
func Start(t testing.TB, definitions ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Nodes: []string{StartNode(t, definitions...)}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// StartNode starts an empty node on a free port, and returns its address. When the test ends, the node stops and its data is
// deleted. Each folder in definitions is first applied to the node with 'cairn apply'.
//
// It runs the binary in CAIRN_BIN, or cairn from the PATH, and requires sh. Other CAIRN_ variables are ignored, so a test
// cannot reach another cluster.
func StartNode(t testing.TB, definitions ...string) string {
	t.Helper()
	binary := os.Getenv("CAIRN_BIN")
	if info, err := os.Stat(binary); err == nil && info.IsDir() {
		binary += "/cairn" // filepath.Join would turn "." into a search of the PATH
	}
	node := exec.Command(cmp.Or(binary, "cairn"), "dev", "--single", "--", "sh", "-c", script)
	node.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CAIRN_") })
	node.Stderr = t.Output()
	stdin, inErr := node.StdinPipe()
	stdout, outErr := node.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatalf("start the node: %v; install cairn on the PATH, or set CAIRN_BIN", err)
	}
	t.Cleanup(func() {
		if err := errors.Join(stdin.Close(), node.Wait()); err != nil {
			t.Errorf("stop the node: %v", err)
		}
	})
	url, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatalf("read the address of the node: %v", err)
	}
	url = strings.TrimSpace(url)
	for _, dir := range definitions {
		apply := exec.CommandContext(t.Context(), node.Path, "apply", "--node", url, "--file", dir, "--yes", "-o", "text")
		apply.Env = node.Env
		if output, err := apply.CombinedOutput(); err != nil {
			t.Fatalf("apply %s: %v\n%s", dir, err, output)
		}
	}
	return url
}
