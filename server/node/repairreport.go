package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/client/api"
	"cairn/cluster/wire"
	"cairn/httpapi/request"
)

// repairStatus tells an operator why a node does not serve. The node cannot check tokens, so it contains no absolute path, address
// or error text.
type repairStatus struct{ file, waitsFor, next string }

const startOrRecover = "start the other nodes. If most are damaged or lost, stop all nodes, keep their data and run " +
	"'cairn recover --data DIRECTORY' (docs/recovery.md#no-healthy-majority)"

// What a damaged node can wait for.
var (
	forItself = repairStatus{waitsFor: "its own repair", next: "follow it with 'cairn cluster status'"}
	forCopy   = repairStatus{waitsFor: "a copy from other nodes", next: startOrRecover}
	forQuorum = repairStatus{waitsFor: "a quorum to rejoin", next: startOrRecover}
)

func (s repairStatus) String() string {
	return fmt.Sprintf("%s is damaged, and the node is waiting for %s: %s", s.file, s.waitsFor, s.next)
}

// repairReport serves the status of a repair on the client port and the Raft port, until the node opens them itself.
type repairReport struct {
	status      atomic.Pointer[repairStatus]
	stopClients func()       // nil unless the client port is served
	peerPort    wire.Network // nil unless the Raft port is served
}

func (p *repairReport) current() repairStatus {
	if s := p.status.Load(); s != nil {
		return *s
	}
	return repairStatus{"a file", forItself.waitsFor, forItself.next}
}

// announce publishes what the repair waits for.
func (r *repair) announce(s repairStatus) {
	s.file = r.file
	r.report.status.Store(&s)
	r.report.serveClients(r.node.options)
	if r.report.peerPort != nil || r.identity.Log == "" {
		return
	}
	if err := r.servePeers(); err != nil { // the repair can succeed without the port
		r.node.options.Logger.Info("cannot tell the other nodes about the repair", "error", err)
	}
}

// servePeers opens the Raft port. The node provides its copies of segments, and rejects every call with its status. It takes no
// part in Raft or in the gossip.
func (r *repair) servePeers() error {
	o, log := r.node.options, r.identity.Log
	_, keys, err := r.node.dialerWithKeys(log, r.keyFile())
	if err != nil {
		return err
	}
	port, err := wire.OpenTCP(wire.Options{
		NodeID:       r.identity.server,
		Raft:         o.Cluster.Raft,
		Keys:         keys,
		Certificates: o.Cluster.Certificates,
		LogID:        func() string { return log },
		Logger:       o.Logger,
		Requests: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			if !r.node.serveCopy(w, request) {
				r.report.ServeHTTP(w, request)
			}
		}),
	})
	if err != nil {
		return err
	}
	r.report.peerPort = port
	err = port.Transport().(raft.WithClose).Close() // Raft's connections then fail instead of waiting
	port.Serve(func(context.Context, string, []byte) ([]byte, error) {
		return nil, &wire.PeerError{Code: wire.CodeRepairing, Message: r.report.current().String()}
	})
	return err
}

func (p *repairReport) closePeerPort() {
	if p.peerPort != nil {
		_ = p.peerPort.Close() // if the port stays open, the cluster reports that it cannot listen
		p.peerPort = nil
	}
}

// deadlineListener is implemented by TCP and Unix listeners.
type deadlineListener interface {
	net.Listener
	SetDeadline(time.Time) error
}

// borrowedListener lets an http.Server stop accepting connections without closing the port.
type borrowedListener struct{ deadlineListener }

func (l borrowedListener) Close() error { return l.SetDeadline(time.Unix(1, 0)) }

// serveClients serves the client port until releaseClientPort is called. A repair or the wait for a quorum can take hours,
// and a liveness probe without a response would restart the node.
func (p *repairReport) serveClients(o *Options) {
	l, ok := o.Listener.(deadlineListener)
	if !ok || p.stopClients != nil {
		return
	}
	s := &http.Server{
		Handler: p, TLSConfig: o.API.TLS.Clone(), ReadTimeout: 10 * time.Second,
		ErrorLog: slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug), Protocols: new(http.Protocols),
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true) // otherwise clients would remember that this node lacks HTTP/2
	s.SetKeepAlivesEnabled(false)
	var serving sync.WaitGroup
	serving.Go(func() { // if the listener is broken, the real server reports that
		if s.TLSConfig != nil {
			_ = s.ServeTLS(borrowedListener{l}, "", "")
		} else {
			_ = s.Serve(borrowedListener{l})
		}
	})
	p.stopClients = sync.OnceFunc(func() {
		_ = s.Close()
		serving.Wait()
		_ = l.SetDeadline(time.Time{})
	})
}

func (p *repairReport) releaseClientPort() {
	if p.stopClients != nil {
		p.stopClients()
	}
}

const repairMetric = `# HELP cairn_repair_waiting 1 while a damaged file keeps this node from starting.
# TYPE cairn_repair_waiting gauge
cairn_repair_waiting{file=%q,waits_for=%q,next=%q} 1
`

// ServeHTTP responds to liveness probes and scrapes. It tells all other callers to use another node.
func (p *repairReport) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s := p.current()
	switch r.URL.Path {
	case "/healthz":
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"status":"ok"}`+"\n")
	case "/metrics":
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = fmt.Fprintf(w, repairMetric, s.file, s.waitsFor, s.next)
	default:
		problem := request.Problemf(api.CodeTimeout, "use another node, because %s", s)
		w.Header()["Content-Type"] = request.MediaProblem
		w.WriteHeader(problem.StatusCode())
		_, _ = w.Write(request.Newline(problem.AppendJSON(nil)))
	}
}
