package lab

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
)

// fakeVariable makes this test binary run one of the fakes instead of the tests.
const fakeVariable = "JEPSEN_LAB_FAKE"

// refused is the error from Enter, if any.
var refused error

func TestMain(m *testing.M) {
	if name := os.Getenv(fakeVariable); name != "" {
		os.Exit(fakes[name]())
	}
	if refused = Enter(); refused != nil {
		fmt.Fprintf(os.Stderr, "the lab's tests can't run here: %v\n", refused)
		if !MaySkip() {
			os.Exit(1)
		}
	}
	os.Exit(m.Run())
}

// fakes maps the values of fakeVariable to main functions.
var fakes = map[string]func() int{
	"serve":  serve,
	"crash":  crash,
	"status": enterAndReturn,
	"wait":   enterAndWait,
	"panic":  enterAndPanic,
}

// serve is a fake node for link tests. It responds to requests, and can relay one to another node.
func serve() int {
	address := ""
	for i, arg := range os.Args {
		if arg == "-http" {
			address = os.Args[i+1]
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/hello", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") })
	mux.HandleFunc("/ask", func(w http.ResponseWriter, r *http.Request) {
		within, err := time.ParseDuration(r.FormValue("within"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		answer, err := newClient(within).Get(r.FormValue("url"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer answer.Body.Close()
		_, _ = io.Copy(w, answer.Body)
	})
	mux.HandleFunc("/many", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(make([]byte, manyBytes)) })
	l, err := net.Listen("tcp", address)
	if err != nil {
		fmt.Println(err)
		return 1
	}
	fmt.Println("serving")
	fmt.Println(http.Serve(l, mux))
	return 1
}

// manyBytes is the size of the response to /many.
const manyBytes = 4 << 20

func crash() int {
	fmt.Println("what a pity")
	return 3
}

func enterAndReturn() int {
	if err := Enter(); err != nil {
		fmt.Println(err)
		return 1
	}
	return 7
}

// enterAndWait prints a line once it has entered the lab, and succeeds only on SIGTERM. Otherwise it exits after a timeout.
func enterAndWait() int {
	if err := Enter(); err != nil {
		fmt.Println(err)
		return 1
	}
	term := make(chan os.Signal, 1)
	signal.Notify(term, syscall.SIGTERM)
	fmt.Println("inside")
	select {
	case <-term:
		return 0
	case <-time.After(10 * hang):
		return 1
	}
}

// enterAndPanic runs a lab in the current folder and panics at SIGTERM.
func enterAndPanic() int {
	if err := Enter(); err != nil {
		fmt.Println(err)
		return 1
	}
	term := make(chan os.Signal, 1)
	signal.Notify(term, syscall.SIGTERM)
	l, err := New(Options{Nodes: 1, Binary: os.Args[0], Dir: "."})
	if err != nil {
		fmt.Println(err)
		return 1
	}
	fake(l.Node(1), "serve")
	if err := l.Node(1).Start(); err != nil {
		fmt.Println(err)
		return 1
	}
	fmt.Println("inside")
	<-term
	panic("as asked")
}

// inside skips the test if the kernel does not allow the lab's namespaces.
func inside(t *testing.T) {
	t.Helper()
	if refused != nil {
		t.Skip(refused)
	}
}

// newLab is a lab of fake nodes, none of them started.
func newLab(t *testing.T, nodes int) *Lab {
	t.Helper()
	inside(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	l, err := New(Options{
		Nodes: nodes, Binary: self, Dir: t.TempDir(), Seed: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	for _, n := range l.Nodes() {
		fake(n, "serve")
	}
	return l
}

// fake makes n run a fake main function at its next start.
func fake(n *Node, name string) {
	n.Change(func(c *Command) { c.Env = []string{fakeVariable + "=" + name} })
}

// start starts nodes and waits until they answer.
func start(t *testing.T, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		eventually.Succeeds(t, func() error { return get(n.URL() + "/hello") })
	}
}

const (
	// hang is the timeout for operations that must finish, even on the slowest machine.
	hang = time.Minute
	// patience is the timeout for requests that should get no response.
	patience = 500 * time.Millisecond
)

// newClient opens a connection for each request. The dial has its own timeout, because it continues after its request is cancelled.
func newClient(timeout time.Duration) *http.Client {
	dial := (&net.Dialer{Timeout: timeout}).DialContext
	return &http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
}

// get returns an error unless the request succeeds.
func get(url string) error { return getWithin(hang, url) }

// silent reports whether a request fails to get a response.
func silent(url string) bool { return getWithin(patience, url) != nil }

func getWithin(timeout time.Duration, url string) error {
	answer, err := newClient(timeout).Get(url)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return err
	}
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s", answer.Status, body)
	}
	return nil
}

// ask makes one node send a request to another.
func ask(from, to *Node) error { return get(asking(from, to, hang)) }

func asking(from, to *Node, within time.Duration) string {
	return fmt.Sprintf("%s/ask?within=%s&url=%s/hello", from.URL(), within, to.URL())
}
