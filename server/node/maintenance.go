package node

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// ServeMaintenance stands in for a stopped node until ctx is done. It passes liveness probes, and tells all other callers
// to use another node. secure is nil without TLS.
func ServeMaintenance(ctx context.Context, listener net.Listener, secure *tls.Config, logger *slog.Logger) (err error) {
	s := &http.Server{
		Handler: http.HandlerFunc(answerInMaintenance), TLSConfig: secure, ReadTimeout: 10 * time.Second,
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug), Protocols: new(http.Protocols),
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true) // otherwise clients would remember that this node lacks HTTP/2
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	if secure != nil {
		err = s.ServeTLS(listener, "", "")
	} else {
		err = s.Serve(listener)
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

func answerInMaintenance(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/healthz" {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"status":"ok"}`+"\n")
		return
	}
	p := request.Problemf(api.CodeTimeout, "this node is in maintenance mode; use another node, or restart it without CAIRN_MAINTENANCE or -maintenance")
	w.Header()["Content-Type"] = request.MediaProblem
	w.WriteHeader(p.StatusCode())
	_, _ = w.Write(request.Newline(p.AppendJSON(nil)))
}
