package main

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/socketdir"
)

// A node notifies systemd when it starts serving, even before its peers are up. It also reports readiness, watchdog pings,
// shutdown and startup errors.
func TestProcess_NotifiesSystemd(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(socketdir.New(t), "notify")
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

// A node that has re-executed itself for a repair is already supervised, so it must show that it is alive. The test holds up the
// repair by making the marker file raft/DAMAGED a named pipe.
func TestProcess_LongRepairSatisfiesSupervisors(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.up()
	p, socket := c.nodes[0], filepath.Join(socketdir.New(t), "notify")
	appendUntil(t, c.nodes, "a-1", "before the repair")
	p.stop()
	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	must(t, err)
	defer manager.Close()
	note := filepath.Join(p.dir, "raft", "DAMAGED")
	must(t, syscall.Mkfifo(note, 0o600))
	p.wrap = []string{"env", "NOTIFY_SOCKET=" + socket, "WATCHDOG_USEC=3000"}
	p.start()

	must(t, manager.SetReadDeadline(time.Now().Add(hang)))
	b := make([]byte, 4096)
	if n, err := manager.Read(b); err != nil || !strings.HasPrefix(string(b[:n]), "WATCHDOG=1\n") {
		t.Fatalf("systemd received %q, %v", b[:n], err)
	}
	eventually.True(t, "liveness", func() bool { a, err := p.get("/healthz"); return err == nil && a.status == http.StatusOK })
	if a, err := p.get("/readyz"); err != nil || a.problem() != "timeout" {
		t.Errorf("readiness during the repair: %s, %v", a, err)
	}
	must(t, os.WriteFile(note, []byte("state\ntest"), 0o600))
	p.waitReady()
	p.waitLine("repaired corrupt data")
	p.mustGet("/v1/streams/a-1/events")
	p.stop() // must work although nothing reads the notification socket
}
