// Command proxy runs the conformance cases in clients/cases for any client. It serves an in-memory node, with the real
// state machine and HTTP API, at two addresses that inject the faults that a case specifies. See ../README.md for
// usage.
package main

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime/debug"
	"sync"
	"time"
)

func main() {
	debug.SetGCPercent(800) // each case creates a node and discards it, while the live heap is tiny
	if err := run(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "proxy:", err)
		os.Exit(1)
	}
}

// run serves the runner of a client until stdin ends, as it does with the runner.
func run(stdin io.Reader, stdout io.Writer) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	c := &control{}
	server := &http.Server{Handler: c, ReadHeaderTimeout: 10 * time.Second}
	var served error
	var serving sync.WaitGroup
	serving.Go(func() { served = server.Serve(l) })
	fmt.Fprintf(stdout, "http://%s\n", l.Addr())
	_, err = io.Copy(io.Discard, stdin)
	err = errors.Join(err, server.Shutdown(context.Background()))
	serving.Wait()
	if !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	return errors.Join(err, c.end())
}

// control takes the requests of a runner.
type control struct {
	mu  sync.Mutex
	now *cluster // of the case that runs; nil = none does
}

// beginning is what the proxy reads of a case. The rest is for the runner.
type beginning struct {
	Secure bool           `json:"secure"` // the nodes have certificates of an authority of their own, and ask for a token
	Rights jsontext.Value `json:"rights"` // of the client's token; nil = all
	Socket bool           `json:"socket"` // they listen at Unix sockets
	Faults []*fault       `json:"faults"`

	Version uint32 `json:"cluster_version"` // zero means the newest
}

// action is what a case does behind the client's back: one of these.
type action struct {
	Faults  []*fault `json:"faults"`  // from now on, instead of those before
	Request *request `json:"request"` // to the node, without faults
	Restore uint64   `json:"restore"` // a backup that ended with this position
	Revert  uint64   `json:"revert"`  // all disks return to a copy that ended with this position; the log keeps its ID
	Advance string   `json:"advance"` // the clock moves on by this duration, and the timers fire that are due
	Lead    *int     `json:"lead"`    // which address the leader has from now on
	Deliver bool     `json:"deliver"` // the requests that the fault "late" has kept arrive now
}

func (c *control) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var answer any = struct{}{}
	err := error(nil)
	switch r.Method + " " + r.URL.Path {
	case "POST /begin":
		var b beginning
		if err = json.UnmarshalRead(r.Body, &b, jsontext.AllowInvalidUTF8(true)); err == nil { // texts may have half an emoji
			err = c.end()
		}
		if err == nil {
			c.now, err = newCluster(&b)
		}
		if err == nil {
			answer = c.now.options()
		}
	case "POST /do":
		var a action
		if err = json.UnmarshalRead(r.Body, &a, json.RejectUnknownMembers(true)); err == nil && c.now == nil {
			err = errors.New("no case has begun")
		}
		if err == nil {
			answer, err = c.now.do(&a)
		}
	case "POST /generated":
		// If the body stays unread, closing the connection resets it, and the client can lose the end of this large response.
		_, err = io.Copy(io.Discard, r.Body)
		answer = generatedCases()
	default:
		err = errors.New("there are POST /begin, POST /do and POST /generated")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if err := json.MarshalWrite(w, answer, json.Deterministic(true)); err != nil {
		panic(http.ErrAbortHandler)
	}
}

// end ends the case that runs.
func (c *control) end() error {
	if c.now == nil {
		return nil
	}
	defer func() { c.now = nil }()
	return c.now.close()
}
