package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// idle implements -maintenance. The image has no shell, so only the node's process can keep its container alive while an
// operator runs offline commands in it. idle passes liveness probes until ctx is done, and opens neither the data
// directory nor the ports for peers.
func idle(ctx context.Context, c *Config, logger *slog.Logger) error {
	secure, err := secureHTTP(c, logger)
	if err != nil {
		return err
	}
	listener, err := listenHTTP(c.HTTP)
	if err != nil {
		return listenError(c, "http", c.HTTP, err)
	}
	s := &http.Server{
		Handler: http.HandlerFunc(answerInMaintenance), TLSConfig: secure, ReadTimeout: 10 * time.Second,
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug), Protocols: new(http.Protocols),
	}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetHTTP2(true)
	s.Protocols.SetUnencryptedHTTP2(true) // otherwise clients would remember that this node lacks HTTP/2
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	logger.Warn("maintenance mode: the node is stopped", "hint", "run offline commands now, then restart without "+c.from("maintenance"))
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
