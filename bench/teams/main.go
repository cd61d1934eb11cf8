// Teams measures how a runaway client (a noisy neighbour) affects other teams on a cluster, with and without a rate
// limit on its token.
//
//	make build && go run ./bench/teams
//
// It starts three nodes that require tokens. Three teams use the leader, each with its own permissions:
//
//	orders    8 clients append one event each, and sleep for 20 ms. Their appends are measured.
//	reports   2 clients read a page of 100 events each, and sleep for 20 ms.
//	noisy     64 clients append 100 events each, as fast as they can. They ignore Retry-After.
//
// The noisy team is idle, unlimited and rate-limited in turn. The phases repeat because machine speed varies.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/bench/local"
	"cairn/bench/measure"
	"cairn/client"
	"cairn/event"
	"cairn/fsm/access"
)

const (
	rest       = 20 * time.Millisecond
	noisyBatch = 100
	// warmUp precedes each measurement, because an idle token can burst one second's worth of its rate limit.
	warmUp = 1500 * time.Millisecond
)

type settings struct {
	binary, data string
	rate         uint
	rounds       int
	turn         time.Duration
}

func main() {
	var s settings
	flag.StringVar(&s.binary, "binary", "bin/cairn-node", "path of the cairn-node binary")
	flag.StringVar(&s.data, "data", ".", "directory for the nodes' temporary data")
	flag.UintVar(&s.rate, "rate", 1000, "the limit of the noisy team")
	flag.IntVar(&s.rounds, "rounds", 3, "number of times to run each scenario")
	flag.DurationVar(&s.turn, "turn", 5*time.Second, "duration of each measurement")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, &s)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "teams:", err)
		os.Exit(1)
	}
}

// turn is one of the compared scenarios, with its results.
type turn struct {
	name    string
	isNoisy bool
	rate    uint32

	took               measure.Histogram // append latencies of the orders team
	events, rejections int64             // of the noisy team
}

func run(ctx context.Context, s *settings) (err error) {
	dir, err := os.MkdirTemp(s.data, ".cairn-bench-teams")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c := &cluster{teams: map[string]*measure.Server{}}
	defer c.close()
	if err := c.start(ctx, s.binary, dir); err != nil {
		return err
	}
	turns := []*turn{{name: "quiet"}, {name: "noisy", isNoisy: true}, {name: fmt.Sprint("noisy, limited to ", s.rate), isNoisy: true, rate: uint32(s.rate)}}
	for range s.rounds {
		for _, t := range turns {
			if err := c.take(ctx, t, s.turn); err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
	}
	seconds := s.turn.Seconds() * float64(s.rounds)
	fmt.Println("| | median | 99th percentile | relative to quiet | noisy events/s | rejected requests/s |\n|---|---:|---:|---:|---:|---:|")
	for _, t := range turns {
		p99 := t.took.Quantile(0.99)
		fmt.Printf("| %s | %.1f ms | %.1f ms | %.2f | %.0f | %.0f |\n", t.name, 1000*t.took.Quantile(0.5).Seconds(), 1000*p99.Seconds(),
			p99.Seconds()/turns[0].took.Quantile(0.99).Seconds(), float64(t.events)/seconds, float64(t.rejections)/seconds)
	}
	return nil
}

// cluster is the nodes under measurement.
type cluster struct {
	nodes    []*local.Node
	operator *client.Client
	teams    map[string]*measure.Server // the leader, with the token of each team
}

func (c *cluster) close() {
	if c.operator != nil {
		c.operator.Close()
	}
	local.End(syscall.SIGKILL, c.nodes...)
}

// start starts the nodes, and makes the tokens of the teams.
func (c *cluster) start(ctx context.Context, binary, dir string) error {
	secret := rand.Text()
	secretFile := filepath.Join(dir, "secret")
	if err := os.WriteFile(secretFile, []byte(secret), 0o600); err != nil {
		return err
	}
	for i := range 3 {
		n, err := local.NewNode(fmt.Sprint("node-", i+1), dir, dir)
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		if err := n.Start(binary, append(n.Arguments(c.nodes), "-secret-file", secretFile, "-auth")...); err != nil {
			return fmt.Errorf("%w (make build)", err)
		}
	}
	if err := local.Await(ctx, time.Minute, c.nodes, func(ctx context.Context) error { return local.Ready(ctx, c.nodes) }); err != nil {
		return err
	}
	o, err := access.NewOperator([]byte(secret))
	if err != nil {
		return err
	}
	if c.operator, err = client.New(client.Config{Nodes: []string{c.nodes[0].Client}, Token: o.Token(time.Now())}); err != nil {
		return err
	}
	return c.addTeams(ctx)
}

func (c *cluster) addTeams(ctx context.Context) error {
	status, err := c.operator.Cluster(ctx)
	if err != nil {
		return err
	}
	leader := c.nodes[0]
	for _, n := range c.nodes {
		if n.Name == status.Leader {
			leader = n
		}
	}
	for name, rights := range map[string]event.Rights{"orders": {Append: []string{"order-*"}}, "reports": {Read: []string{"order-*"}}, "noisy": {Append: []string{"click-*"}}} {
		t, err := c.operator.CreateToken(ctx, client.Token{Name: name, Rights: rights})
		if err != nil {
			return err
		}
		c.teams[name] = measure.At(leader.Client)
		c.teams[name].Token = t.Secret
	}
	return nil
}

// take runs one scenario.
func (c *cluster) take(ctx context.Context, t *turn, long time.Duration) error {
	if _, err := c.operator.LimitToken(ctx, "noisy", t.rate); err != nil {
		return err
	}
	one := `{"type":"Happened","data":{"text":"` + strings.Repeat("x", 240) + `"}}`
	batch := "[" + strings.Repeat(one+",", noisyBatch-1) + one + "]"
	w := &work{ctx: ctx, begin: time.Now().Add(warmUp), end: time.Now().Add(warmUp + long)}
	for i := range 8 {
		w.repeat(c.teams["orders"], "POST", fmt.Sprintf("/v1/streams/order-%d/events", i), one, rest, func(_ int, took time.Duration) { t.took.Add(took) })
	}
	for range 2 {
		w.repeat(c.teams["reports"], "GET", "/v1/events?category=order&order=desc", "", rest, func(int, time.Duration) {})
	}
	for i := 0; t.isNoisy && i < 64; i++ {
		w.repeat(c.teams["noisy"], "POST", fmt.Sprintf("/v1/streams/click-%d/events", i), batch, 0, func(status int, _ time.Duration) {
			if status == http.StatusTooManyRequests {
				t.rejections++
			} else {
				t.events += noisyBatch
			}
		})
	}
	return errors.Join(w.clients.Wait(), ctx.Err())
}

// work is the state that the clients of one scenario share.
type work struct {
	ctx        context.Context
	begin, end time.Time // of the measurement
	clients    errgroup.Group

	mu sync.Mutex // serializes the recording of responses
}

// repeat starts a client that repeats one request until w.end, and calls note for requests sent after w.begin. Rate limiting is expected
// only if rest is 0.
func (w *work) repeat(s *measure.Server, method, path, body string, rest time.Duration, note func(status int, took time.Duration)) {
	w.clients.Go(func() error {
		conn, err := measure.Dial(w.ctx, s)
		if err != nil {
			return err
		}
		defer conn.Close()
		request := s.Request(nil, method, path, []byte(body))
		for sent := time.Now(); sent.Before(w.end); sent = time.Now() {
			r, err := conn.Do(request)
			took := time.Since(sent)
			if err != nil {
				return err
			}
			if limited := r.Status == http.StatusTooManyRequests && rest == 0; r.Status >= 300 && !limited {
				return fmt.Errorf("%s: status %d, %.300q", path, r.Status, r.Body)
			}
			if sent.After(w.begin) {
				w.mu.Lock()
				note(r.Status, took)
				w.mu.Unlock()
			}
			time.Sleep(rest)
		}
		return nil
	})
}
