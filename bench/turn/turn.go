// Package turn is the protocol between bench/peers and the programs that it measures, with the loops that those programs share.
//
// A program reads an [Order] as JSON from standard input. It prints "begin" after warming up, "end" when the time is up,
// and then its [Outcome] as one line of JSON.
package turn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"time"

	"cairn/bench/shop"
)

// The kinds of work of the application in package shop.
const (
	Command  = "shop-command"
	Row      = "shop-row"
	Page     = "shop-page"
	Mix      = "shop-mix" // nine reads of rows and pages to one command
	Job      = "shop-job"
	Workflow = "shop-workflow"
)

// Order says what to do, and with which store.
type Order struct {
	Postgres string   `json:"postgres"` // its URL; "" = the store is Cairn
	Pool     int      `json:"pool"`     // most connections of a client to Postgres
	Nodes    []string `json:"nodes"`    // of Cairn, the leader first
	Fixed    bool     `json:"fixed"`    // the client uses only these nodes
	CA       string   `json:"ca"`       // file with the servers' certificate; "" = without TLS
	Token    string   `json:"token"`    // for Cairn; "" = none

	Work    string `json:"work"` // load, scan, decide, dcb, append, follow, group, workflow, or one of the constants above
	Callers int    `json:"callers"`
	Rate    int    `json:"rate"`    // calls start at random times, so many per second; 0 = each caller waits for its last call
	Session bool   `json:"session"` // loads are session reads, if the client has them
	Apart   bool   `json:"apart"`   // each caller has its own client

	// Each call picks one of so many streams at random, from cart-First on. They had so many events when the store was filled.
	First   int  `json:"first"`
	Streams int  `json:"streams"`
	Events  int  `json:"events"`
	Zipf    bool `json:"zipf"`  // the stream of rank k is picked with a probability of about 1/k, instead of uniformly
	Prime   bool `json:"prime"` // each stream is loaded once before the warm-up

	Scanned int      `json:"scanned"` // events that a scan reads
	Items   []string `json:"items"`   // how the data of new events may go on after their beginning

	Rows   []shop.Row   `json:"rows,omitzero"`   // of all orders before the turn, by number
	Pages  [][]shop.Row `json:"pages,omitzero"`  // the first page of each region before the turn
	Models []string     `json:"models,omitzero"` // names of the read models

	Warmup  float64 `json:"warmup"` // in seconds, as is the next one
	Seconds float64 `json:"seconds"`
	Profile string  `json:"profile"` // file for a profile of the processor time; "" = none
}

// Outcome is what was measured. Times are in microseconds.
type Outcome struct {
	Took     []int64 `json:"took"`     // each call that succeeded within the time; of followers: each delay on the leader
	Others   []int64 `json:"others"`   // each delay of followers on the other nodes; in the mix, each command
	Longest  int64   `json:"longest"`  // of all calls, also of those that ended too late or gave up
	GaveUp   int     `json:"gave_up"`  // decisions that ended with a conflict
	Commands int     `json:"commands"` // acknowledged commands for orders, also outside the period
}

// Period is the time of the measurement.
type Period struct{ Begin, End time.Time }

// Has reports whether t is within the period.
func (p Period) Has(t time.Time) bool { return !t.Before(p.Begin) && t.Before(p.End) }

// Work has its connections, and runs until the period is over.
type Work func(ctx context.Context, p Period) (Outcome, error)

// Serve reads an order, prepares and runs its work, and prints the outcome. The context of prepare lasts until Serve returns.
func Serve(ctx context.Context, stdin io.Reader, stdout io.Writer, prepare func(context.Context, *Order) (Work, error)) error {
	var o Order
	if err := json.NewDecoder(stdin).Decode(&o); err != nil {
		return fmt.Errorf("read the order: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w, err := prepare(ctx, &o)
	if err != nil {
		return err
	}
	begin := time.Now().Add(time.Duration(o.Warmup * float64(time.Second)))
	p := Period{begin, begin.Add(time.Duration(o.Seconds * float64(time.Second)))}
	announced := make(chan error, 1)
	go func() { announced <- announce(p, o.Profile, stdout) }()
	r, err := w(ctx, p)
	if err := errors.Join(err, <-announced); err != nil {
		return err
	}
	return json.NewEncoder(stdout).Encode(r)
}

// announce prints when the period begins and ends, and profiles it.
func announce(p Period, profile string, stdout io.Writer) (err error) {
	time.Sleep(time.Until(p.Begin))
	if profile != "" {
		f, failed := os.Create(profile)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	if _, err := fmt.Fprintln(stdout, "begin"); err != nil {
		return err
	}
	time.Sleep(time.Until(p.End))
	_, err = fmt.Fprintln(stdout, "end")
	return err
}
