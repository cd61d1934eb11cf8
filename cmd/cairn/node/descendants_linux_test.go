package node

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"cairn/internal/testutil/eventually"
)

// As under 'npm start', the program is a shell that exits on the signal and does not forward it.
func TestRunSignalled_ReachesOrphans(t *testing.T) {
	dir := t.TempDir()
	const grandchild = `trap 'touch stopped; exit' TERM; touch ready; for i in $(seq 120); do sleep 1; done`
	cmd := exec.Command("sh", "-c", `sh -c 'sh -c "$0"; true' "$0"; true`, grandchild)
	cmd.Dir = dir
	exists := func(name string) func() error {
		return func() error { _, err := os.Stat(filepath.Join(dir, name)); return err }
	}
	signals, ended := make(chan os.Signal, 1), make(chan error, 1)
	go func() { ended <- runSignalled(cmd, signals) }()
	eventually.Succeeds(t, exists("ready"))
	signals <- syscall.SIGTERM
	if err := <-ended; err == nil {
		t.Error("the program succeeded, want it to end on the signal")
	}
	eventually.Succeeds(t, exists("stopped"))
}
