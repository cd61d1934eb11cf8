package node

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"cairn/internal/testutil/eventually"
)

// A signal to this process is forwarded to the child program, so that it can clean up.
func TestRunSignalled(t *testing.T) {
	cmd := exec.Command("sh", "-c", `trap 'exit 9' TERM; touch "$0"; while :; do sleep 0.01; done`, filepath.Join(t.TempDir(), "ready"))
	signals, ended := make(chan os.Signal, 1), make(chan error, 1)
	go func() { ended <- runSignalled(cmd, signals) }()
	eventually.Succeeds(t, func() error { _, err := os.Stat(cmd.Args[3]); return err })
	signals <- syscall.SIGTERM
	if err := <-ended; cmd.ProcessState.ExitCode() != 9 {
		t.Errorf("it ended with %v", err)
	}
}
