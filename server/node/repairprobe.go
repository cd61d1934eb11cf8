package node

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// deadlineListener is implemented by TCP and Unix listeners.
type deadlineListener interface {
	net.Listener
	SetDeadline(time.Time) error
}

// borrowedListener lets an http.Server stop accepting connections without closing the port.
type borrowedListener struct{ deadlineListener }

func (l borrowedListener) Close() error { return l.SetDeadline(time.Unix(1, 0)) }

// serveDuringRepair serves the client port until endRepair is called. A repair or the wait for a quorum can take hours,
// and a liveness probe without a response would restart the node. All other requests are told to use another node.
func (n *Node) serveDuringRepair() {
	l, ok := n.options.Listener.(deadlineListener)
	if !ok || n.repairing {
		return
	}
	n.repairing = true
	s := &http.Server{
		Handler: http.HandlerFunc(answerDuringRepair), TLSConfig: n.options.API.TLS.Clone(), ReadTimeout: 10 * time.Second,
		ErrorLog: slog.NewLogLogger(n.options.Logger.Handler(), slog.LevelDebug), Protocols: new(http.Protocols),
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
	n.endRepair = sync.OnceFunc(func() {
		_ = s.Close()
		serving.Wait()
		_ = l.SetDeadline(time.Time{})
	})
}

func answerDuringRepair(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/healthz" {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"status":"ok"}`+"\n")
		return
	}
	p := request.Problemf(api.CodeTimeout, "this node is repairing its data; use another node")
	w.Header()["Content-Type"] = request.MediaProblem
	w.WriteHeader(p.StatusCode())
	_, _ = w.Write(request.Newline(p.AppendJSON(nil)))
}
