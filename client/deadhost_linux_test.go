package client

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// If a node's machine disappears without closing its connections, a subscriber notices long before the heartbeat timeout.
// The test reruns itself in its own network namespace and takes the loopback interface down.
func TestFollow_MachineIsGone(t *testing.T) {
	t.Parallel() // waits for a timeout on real sockets
	const inside = "CLIENT_TEST_OWN_NETWORK"
	if os.Getenv(inside) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestFollow_MachineIsGone$")
		cmd.Env = append(os.Environ(), inside+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if out, err := cmd.CombinedOutput(); os.IsPermission(err) {
			t.Skip("SKIPPED: a network of its own needs root")
		} else if err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	setLoopback(t, unix.IFF_UP)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", typeEvents)
		_, _ = w.Write([]byte("event: caught_up\nid: 1\ndata: {\"position\":1}\n\n"))
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	c, err := New(Config{Nodes: []string{s.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var cut time.Time
	var noticed time.Duration
	o := FollowOptions{
		CaughtUp: func(uint64) {
			setLoopback(t, 0)
			cut = time.Now()
		},
		Interrupted: func(error) {
			noticed = time.Since(cut)
			s.CloseClientConnections()
			os.Exit(map[bool]int{true: 0, false: 1}[noticed < 10*time.Second]) // a graceful shutdown is impossible without the network
		},
	}
	for range c.Follow(t.Context(), o) {
	}
}

// setLoopback sets the flags of the loopback interface.
func setLoopback(t *testing.T, flags uint16) {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	lo, err := unix.NewIfreq("lo")
	if err != nil {
		t.Fatal(err)
	}
	lo.SetUint16(flags)
	if err := unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo); err != nil {
		t.Fatal(err)
	}
}
