package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/process/waker"
	"cairn/feature/task"
	"cairn/httpapi"
	"cairn/httpapi/memnode"
)

// cluster is what the client of one case sees: two addresses of the same node.
type cluster struct {
	fronts  [2]*front
	secure  bool   // clients need a token
	limited string // that of the client; "" = one that may do everything
	folder  string // of sockets

	advanced atomic.Int64 // by how much the clock was moved on

	mu     sync.Mutex
	node   *memnode.Node
	api    *httpapi.Server
	waker  *task.Loop
	leader string // URL of the leader; "" = the node does not say
	faults []*fault
	late   []*http.Request // kept until the action "deliver"
}

// node is a node that says which address the leader has.
type node struct {
	*memnode.Node
	c *cluster
}

func (n node) Leader() (server, url string) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	return memnode.Server, n.c.leader
}

func newCluster(b *beginning) (*cluster, error) {
	c := &cluster{faults: b.Faults, secure: b.Secure}
	folder, err := os.MkdirTemp("", "cairn-cases-")
	if err != nil {
		return nil, err
	}
	c.folder = folder
	if err := c.start(b); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// start creates the node, its two addresses and, if the case restricts the client's rights, a token.
func (c *cluster) start(b *beginning) error {
	n, err := memnode.Open(vfs.NewMem())
	if err != nil {
		return err
	}
	if err := n.GiveBirthAt(event.NewID(), cmp.Or(b.Version, event.ClusterVersionNewest)); err != nil {
		return err
	}
	if err := c.use(n); err != nil {
		return err
	}

	for i := range c.fronts {
		c.fronts[i], err = newFront(c, i, b, c.folder)
		if err != nil {
			return err
		}
	}
	if b.Rights == nil {
		return nil
	}
	return c.limit(b.Rights)
}

// use has the cluster serve a node.
func (c *cluster) use(n *memnode.Node) error {
	// Its clock is an hour behind that of the client, which must count no time by its own.
	n.Now = func() int64 { return time.Now().Add(-time.Hour).UnixNano() + c.advanced.Load() }
	api, err := httpapi.New(httpapi.Options{
		RequestOptions: httpapi.RequestOptions{
			NodeID: memnode.ID, Cluster: node{n, c}, Operator: n.Operator,
			Logger: slog.New(slog.DiscardHandler), Heartbeat: time.Second, Auth: c.secure, Now: n.Now,
		},
		Machine: n.Machine, Snapshots: n.Snapshots, Signer: n, Eraser: n, LeaseQueue: n, Origins: []string{"*"},
	})
	if err != nil {
		return errors.Join(err, n.Close())
	}
	c.mu.Lock()
	old := c.waker
	c.node = n
	c.api = api
	c.waker = waker.Start(task.NewRunner(api.Workflows.Logger), api.Workflows, n, c.secure)
	c.mu.Unlock()
	old.Close()
	return nil
}

// options are those of the client.
type options struct {
	Nodes []string `json:"nodes"`
	CA    string   `json:"ca,omitzero"`
	Token string   `json:"token,omitzero"`
}

func (c *cluster) options() (o options) {
	for _, f := range c.fronts {
		o.Nodes = append(o.Nodes, f.url)
	}
	if c.secure {
		o.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.fronts[0].server.Certificate().Raw}))
		o.Token = cmp.Or(c.limited, c.token())
	}
	return o
}

// limit gives the client a token with these rights.
func (c *cluster) limit(rights jsontext.Value) error {
	answer, err := c.ask(&request{Method: "POST", Path: "/v1/tokens", Body: rights})
	if err != nil {
		return err
	}
	var made struct {
		Token string `json:"token"`
	}
	err = json.Unmarshal(answer, &made)
	c.limited = made.Token
	return err
}

// token returns one that may do everything.
func (c *cluster) token() string {
	operator, _ := c.node.Operator() // a node in memory always has one
	return operator.Token(time.Now())
}

// close ends the addresses and the node.
func (c *cluster) close() error {
	var errs []error
	for _, f := range c.fronts {
		if f != nil {
			f.close()
		}
	}
	c.waker.Close()
	if c.api != nil {
		errs = append(errs, stop(c.api, c.node))
	}
	return errors.Join(append(errs, os.RemoveAll(c.folder))...)
}

func stop(api *httpapi.Server, n *memnode.Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return errors.Join(api.Shutdown(ctx), n.Close())
}

// request is one for the node itself.
type request struct {
	Method string         `json:"method"`
	Path   string         `json:"path"`
	Body   jsontext.Value `json:"body"`
	Status int            `json:"status"` // the expected status; zero means any success
}

// do does what a case does behind the client's back.
func (c *cluster) do(a *action) (any, error) {
	switch {
	case a.Request != nil:
		return c.ask(a.Request)
	case a.Deliver:
		return c.deliver(), nil
	case a.Restore > 0:
		return struct{}{}, c.restore(a.Restore)
	case a.Revert > 0:
		return struct{}{}, c.revert(a.Revert)
	case a.Advance != "":
		return struct{}{}, c.advance(a.Advance)
	case a.Lead != nil:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.leader = c.fronts[*a.Lead].url
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.faults = a.Faults
	}
	return struct{}{}, nil
}

// deliver passes the late requests to the node, and returns the status of each response.
func (c *cluster) deliver() []int {
	c.mu.Lock()
	api, late := c.api, c.late
	c.late = nil
	c.mu.Unlock()
	statuses := make([]int, len(late))
	for i, r := range late {
		w := httptest.NewRecorder()
		api.ServeHTTP(w, r)
		statuses[i] = w.Code
	}
	return statuses
}

// advance moves the clock on.
func (c *cluster) advance(by string) error {
	d, err := event.ParseDuration(by)
	if err != nil {
		return err
	}
	c.advanced.Add(int64(d))
	c.mu.Lock()
	n := c.node
	c.mu.Unlock()
	return n.FireTimers()
}

// ask has the node answer a request, which must have the expected status.
func (c *cluster) ask(r *request) (jsontext.Value, error) {
	req := httptest.NewRequest(r.Method, r.Path, bytes.NewReader(r.Body))
	req.Host = "localhost"
	if len(r.Body) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.secure {
		req.Header.Set("Authorization", "Bearer "+c.token())
	}
	w := httptest.NewRecorder()
	c.mu.Lock()
	api, node := c.api, c.node
	c.mu.Unlock()
	api.ServeHTTP(w, req)
	node.Enforce() // what the request may have defined
	if w.Code != r.Status && (r.Status != 0 || w.Code >= 300) {
		return nil, fmt.Errorf("%s %s: status %d: %s", r.Method, r.Path, w.Code, w.Body)
	}
	return w.Body.Bytes(), nil
}

// restore gives the cluster a new log, which has the events of this one up to a position.
func (c *cluster) restore(position uint64) error {
	c.mu.Lock()
	api, old := c.api, c.node
	c.mu.Unlock()
	next, err := old.Restored(event.NewID(), position)
	if err == nil {
		err = c.use(next)
	}
	if err != nil {
		return err
	}
	return stop(api, old)
}

// revert drops the events after a position from the log.
func (c *cluster) revert(position uint64) error {
	c.mu.Lock()
	api, old := c.api, c.node
	c.mu.Unlock()
	next, err := memnode.Open(vfs.NewMem())
	if err != nil {
		return err
	}
	if err := next.GiveBirth(old.Machine.LogID()); err != nil {
		return errors.Join(err, next.Close())
	}
	next.Add(old.All()[1:position]...)
	if err := c.use(next); err != nil {
		return err
	}
	return stop(api, old)
}

// front is one address of the cluster.
type front struct {
	c      *cluster
	number int
	url    string
	server *httptest.Server
}

type connKey struct{}

// newFront listens as the case says: at a port, with TLS or without, or at a socket in folder.
func newFront(c *cluster, number int, b *beginning, folder string) (*front, error) {
	f := &front{c: c, number: number}
	f.server = httptest.NewUnstartedServer(f)
	f.server.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, conn)
	}
	f.server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	if b.Secure {
		f.server.EnableHTTP2 = true
		f.server.StartTLS()
		f.url = f.server.URL
		return f, nil
	}
	f.server.Config.Protocols = new(http.Protocols)
	f.server.Config.Protocols.SetHTTP1(true)
	f.server.Config.Protocols.SetUnencryptedHTTP2(true)
	if b.Socket {
		path := filepath.Join(folder, strconv.Itoa(number))
		l, err := net.Listen("unix", path)
		if err != nil {
			return nil, err
		}
		_ = f.server.Listener.Close() // nothing has used it
		f.server.Listener = l
		f.url = "unix:" + path
	}
	f.server.Start()
	f.url = cmp.Or(f.url, f.server.URL)
	return f, nil
}

func (f *front) close() {
	f.server.CloseClientConnections()
	f.server.Close()
}

func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := &passage{ResponseWriter: w, conn: r.Context().Value(connKey{}).(net.Conn)}
	f.c.mu.Lock()
	api := f.c.api
	hit := find(f.c.faults, f.number, r)
	f.c.mu.Unlock()
	if hit == nil {
		api.ServeHTTP(w, r)
		return
	}
	hit.meddle(f.c, x, r, api)
}
