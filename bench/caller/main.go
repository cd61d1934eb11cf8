package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/pprof"
	"time"
)

func main() {
	if err := run(context.Background(), os.Stdin, os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "bench-caller: %v\n", err)
		os.Exit(1)
	}
}

// order says what to do, and with which store.
type order struct {
	Postgres string   `json:"postgres"` // its URL; "" = the store is Cairn
	Pool     int      `json:"pool"`     // most connections of a client to Postgres
	Nodes    []string `json:"nodes"`    // of Cairn, the leader first
	Fixed    bool     `json:"fixed"`    // the client uses only these nodes
	CA       string   `json:"ca"`       // file with the servers' certificate; "" = without TLS

	Work    string `json:"work"` // load, scan, decide, dcb, append, follow, group or workflow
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

	Warmup  float64 `json:"warmup"` // in seconds, as is the next one
	Seconds float64 `json:"seconds"`
	Profile string  `json:"profile"` // file for a profile of the processor time; "" = none
}

// result is what was measured. Times are in microseconds.
type result struct {
	Took    []int64 `json:"took"`    // each call that succeeded within the time; of followers: each delay on the leader
	Others  []int64 `json:"others"`  // each delay of followers on the other nodes
	Longest int64   `json:"longest"` // of all calls, also of those that ended too late or gave up
	GaveUp  int     `json:"gave_up"` // decisions that ended with a conflict
}

// period is the time of the measurement.
type period struct{ begin, end time.Time }

func (p period) has(t time.Time) bool { return !t.Before(p.begin) && t.Before(p.end) }

// work has its connections, and runs until the period is over.
type work func(ctx context.Context, p period) (result, error)

func run(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
	var o order
	if err := json.NewDecoder(stdin).Decode(&o); err != nil {
		return fmt.Errorf("read the order: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	prepare := prepareCalls
	switch o.Work {
	case "follow":
		prepare = prepareFollowers
	case "group", "workflow":
		prepare = prepareHops
	}
	w, err := prepare(ctx, &o)
	if err != nil {
		return err
	}
	begin := time.Now().Add(time.Duration(o.Warmup * float64(time.Second)))
	p := period{begin, begin.Add(time.Duration(o.Seconds * float64(time.Second)))}
	announced := make(chan error, 1)
	go func() { announced <- announce(p, o.Profile, stdout) }()
	r, err := w(ctx, p)
	if err := errors.Join(err, <-announced); err != nil {
		return err
	}
	return json.NewEncoder(stdout).Encode(r)
}

// announce prints when the period begins and ends, and profiles it.
func announce(p period, profile string, stdout io.Writer) (err error) {
	time.Sleep(time.Until(p.begin))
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
	time.Sleep(time.Until(p.end))
	_, err = fmt.Fprintln(stdout, "end")
	return err
}
