// Command bank runs an HTTP server and the payout worker until Ctrl-C. Several instances can share a cluster.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"cairn/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "bank:", err)
		os.Exit(1)
	}
}

// run returns when ctx is done, or when the server or the worker fails.
func run(ctx context.Context) error {
	nodes := cmp.Or(os.Getenv("CAIRN_NODE"), "http://127.0.0.1:7010") // the default is the cluster of 'cairn dev'
	c, err := connect(strings.Split(nodes, ","), os.Getenv("CAIRN_TOKEN"))
	if err != nil {
		return err
	}
	defer c.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:"+cmp.Or(os.Getenv("PORT"), "3000"))
	if err != nil {
		return err
	}
	fmt.Printf("listening on http://%s\n", listener.Addr())

	ctx, fail := context.WithCancelCause(ctx)
	server := &http.Server{Handler: routes(bank{c}), ReadTimeout: 10 * time.Second}
	defer server.Close()
	go func() { fail(server.Serve(listener)) }()
	fail(payouts.Work(ctx, c, client.WorkOptions{Parallel: 8}))
	return context.Cause(ctx)
}

func routes(b bank) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("PUT /accounts/{account}/deposits/{id}", handleCommand(b.deposit))
	mux.Handle("PUT /accounts/{account}/withdrawals/{id}", handleCommand(b.withdraw))
	mux.Handle("PUT /accounts/{account}/payouts/{id}", handleCommand(b.requestPayout))
	mux.HandleFunc("GET /accounts", func(w http.ResponseWriter, r *http.Request) {
		list, err := b.largestAccounts(r.Context())
		respond(w, list, err)
	})
	return mux
}

var validID = regexp.MustCompile(`^[A-Za-z0-9-]{1,64}$`)

const maxBodyBytes = 4096

func handleCommand(command func(ctx context.Context, account, requestID string, data []byte) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		account, requestID := r.PathValue("account"), r.PathValue("id")
		if !validID.MatchString(account) || !validID.MatchString(requestID) {
			http.NotFound(w, r)
			return
		}
		data, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBodyBytes))
		if err != nil || !json.Valid(data) {
			writeError(w, http.StatusBadRequest, "the body must be JSON of at most 4 KiB")
			return
		}
		err = command(r.Context(), account, requestID, data) // the event's schema validates the data
		respond(w, map[string]string{"id": requestID}, err)
	}
}

func respond(w http.ResponseWriter, result any, err error) {
	problem, isProblem := errors.AsType[*client.Problem](err)
	switch {
	case err == nil:
		writeJSON(w, http.StatusOK, result)
	case isProblem && client.IsGuardFailed(err):
		writeError(w, http.StatusConflict, problem.Message)
	case isProblem && slices.Contains([]int{400, 409, 422}, problem.Status):
		writeError(w, problem.Status, problem.Detail)
	default:
		slog.Error("request failed", "error", err)
		writeError(w, http.StatusServiceUnavailable, "the request may not have been stored; repeat it")
	}
}

func writeError(w http.ResponseWriter, status int, message string) {
	writeJSON(w, status, map[string]string{"error": message})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(body); err != nil {
		slog.Warn("response not delivered", "error", err)
	}
}
