package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A node notifies systemd when it starts serving, even before its peers are up. It also reports readiness, watchdog pings,
// shutdown and startup errors.
func TestProcess_NotifiesSystemd(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "notify")
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	must(t, err)
	defer manager.Close()
	hears := func(want ...string) {
		t.Helper()
		must(t, manager.SetReadDeadline(time.Now().Add(hang)))
		var all []string
		for b := make([]byte, 4096); ; {
			n, err := manager.Read(b)
			if err != nil {
				t.Fatalf("it never said %q, but\n%s", want, strings.Join(all, "\n"))
			}
			text := string(b[:n])
			all = append(all, text)
			found := true
			for _, w := range want {
				found = found && strings.Contains("\n"+text, "\n"+w)
			}
			if found {
				return
			}
		}
	}
	c := newCluster(t, 2)
	first, second := c.nodes[0], c.nodes[1]
	first.wrap = []string{"env", "NOTIFY_SOCKET=" + socket, "WATCHDOG_USEC=600000"}
	first.start()
	hears("READY=1", "STATUS=not ready: ")
	hears("WATCHDOG=1", "STATUS=not ready: has found no leader since it started: a majority of the nodes must run; a -join address is unreachable address="+second.gossip)
	second.start()
	hears("WATCHDOG=1", "STATUS=ready")
	first.stop()
	hears("STOPPING=1")

	wrong := exec.CommandContext(t.Context(), nodeBinary, "-expect", "three")
	wrong.Env = append(os.Environ(), "NOTIFY_SOCKET="+socket)
	if err := wrong.Run(); err == nil {
		t.Error("it starts with a wrong setting")
	}
	hears(`STATUS=-expect: "three" is not a number`)
}
