package launch

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// start starts a command, and waits for its first line. The result has the rest of its output, which
// ends when the command and its children have ended.
func start(t *testing.T, cmd *exec.Cmd) (*Process, io.Reader) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	cmd.Stdout = w
	p, err := Start(cmd)
	if err = errors.Join(err, w.Close(), r.SetReadDeadline(time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { Stop(os.Kill, time.Minute, p) })
	output := bufio.NewReader(r)
	if _, err := output.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return p, output
}

// Stop kills a process that ignores the signal, and skips nil processes.
func TestStop(t *testing.T) {
	polite, _ := start(t, exec.Command("sh", "-c", "echo; exec sleep 200"))
	deaf, _ := start(t, exec.Command("sh", "-c", "trap '' TERM; echo; exec sleep 200"))
	Stop(syscall.SIGTERM, time.Minute, nil, polite)
	Stop(syscall.SIGTERM, time.Millisecond, deaf)
	for p, want := range map[*Process]string{polite: "signal: terminated", deaf: "signal: killed"} {
		if p.Running() || p.Wait().String() != want {
			t.Errorf("got %s, want %s", p.Wait(), want)
		}
	}
}

func TestStart_EndsWithItsParent(t *testing.T) {
	if os.Getenv("TEST_PARENT") != "" {
		child := exec.Command("sh", "-c", "echo; exec sleep 200")
		child.Stdout = os.Stdout
		p, err := Start(child)
		if err != nil {
			t.Fatal(err)
		}
		p.Wait()
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestStart_EndsWithItsParent$")
	cmd.Env = append(os.Environ(), "TEST_PARENT=1")
	parent, output := start(t, cmd)
	parent.Signal(os.Kill)
	if _, err := io.ReadAll(output); err != nil {
		t.Errorf("the child runs on: %v", err)
	}
}

func TestStartAfter_Fails(t *testing.T) {
	refused := errors.New("refused")
	cmd := exec.Command("true")
	if _, err := StartAfter(cmd, func() error { return refused }); !errors.Is(err, refused) || cmd.Process != nil {
		t.Errorf("got %v, process %v", err, cmd.Process)
	}
}

// AwaitReady returns when the process exits or the time limit expires.
func TestAwaitReady(t *testing.T) {
	ports := ManyPorts()
	defer ports.Close()
	nobody := address(t, ports)
	p, _ := start(t, exec.Command("sh", "-c", "echo; exec sleep 200"))
	if err := p.AwaitReady(t.Context(), time.Millisecond, nobody); err == nil || errors.Is(err, ErrEnded) {
		t.Errorf("while it runs: %v", err)
	}
	p.Signal(os.Kill)
	if err := p.AwaitReady(t.Context(), time.Minute, nobody); !errors.Is(err, ErrEnded) {
		t.Errorf("after its end: %v", err)
	}
}
