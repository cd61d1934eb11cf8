package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"cairn/bench/measure"
	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

type benchFlags struct {
	clients, batch []int
	seconds        float64
	warmup         time.Duration
	streams, size  int
	spread, ids    bool
	library        bool
}

func NewBench(a *cli.App) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure append throughput and latency",
		Long: `Append as fast as the cluster allows, with different client counts and batch sizes, and
print the throughput and latency.

Each client has its own connection and one append in flight. An append is acknowledged
after a quorum has synced it to disk. The events remain in the log, in streams named
bench-000000 and so on, so do not run this against a production cluster.`,
		Example: `  cairn bench
  cairn bench --clients 64 --batch 1 --seconds 30
  cairn bench --spread --output json`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return bench(a, cmd, &f) },
	}
	flags := cmd.Flags()
	flags.IntSliceVar(&f.clients, "clients", []int{1, 64, 256}, "numbers of clients; repeatable")
	flags.IntSliceVar(&f.batch, "batch", []int{1, 100}, "numbers of events per append; repeatable")
	flags.Float64Var(&f.seconds, "seconds", 5, "duration of each measurement")
	cli.DurationVar(flags, &f.warmup, "warmup", 500*time.Millisecond, "warm-up time before each measurement")
	flags.IntVar(&f.streams, "streams", 1000, "number of streams to spread the events over")
	flags.IntVar(&f.size, "size", 256, "bytes of data in each event")
	flags.BoolVar(&f.ids, "ids", false, "send event IDs instead of letting the nodes generate them")
	flags.BoolVar(&f.spread, "spread", false, "use all nodes instead of only the leader")
	flags.BoolVar(&f.library, "go-client", false, "use the Go client instead of plain HTTP/1.1")
	return cmd
}

func (f *benchFlags) check(cmd *cobra.Command) error {
	switch {
	case len(f.clients) == 0 || slices.Min(f.clients) < 1 || slices.Max(f.clients) > 10_000:
		return cli.Usagef(cmd, "--clients must be from 1 to 10,000")
	case len(f.batch) == 0 || slices.Min(f.batch) < 1 || slices.Max(f.batch) > 10_000:
		return cli.Usagef(cmd, "--batch must be from 1 to 10,000")
	case f.seconds <= 0 || f.warmup < 0:
		return cli.Usagef(cmd, "--seconds must be above 0, and --warmup 0 or more")
	case f.library && f.spread:
		return cli.Usagef(cmd, "--spread is for plain HTTP: the Go client always sends appends to the leader")
	case f.streams < 1 || f.streams > 1_000_000:
		return cli.Usagef(cmd, "--streams must be from 1 to 1,000,000")
	case f.size < 2 || f.size*slices.Max(f.batch) > 2<<20:
		return cli.Usagef(cmd, "--size must be 2 or more, and an append at most 2 MiB")
	}
	return nil
}

// load is the client count and batch size of one measurement.
type load struct {
	clients, batch int
}

// loads returns the measurements in the order of the table.
func (f *benchFlags) loads(cmd *cobra.Command) []load {
	var list []load
	for _, batch := range f.batch {
		for _, clients := range f.clients {
			list = append(list, load{clients, batch})
		}
	}
	if !cmd.Flags().Changed("clients") && !cmd.Flags().Changed("batch") {
		list = append(list, load{8, 100})
	}
	return list
}

func bench(a *cli.App, cmd *cobra.Command, f *benchFlags) error {
	if err := f.check(cmd); err != nil {
		return err
	}
	ctx := cmd.Context()
	c, status, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	servers, err := f.servers(&status, a.Resolved)
	if err != nil {
		return err
	}

	bar := cli.NewProgress(a.Stderr)
	defer bar.Clear()
	where := "leader " + status.Leader
	if f.spread {
		where = "all members"
	}
	if a.Text() {
		fmt.Fprintf(a.Stdout, "%s of %s; %d-byte data, %d streams, %g s each\n\n%s\n",
			where, words.Counted(len(status.Members), "member"), f.size, f.streams, f.seconds, benchTitles)
	}

	for _, l := range f.loads(cmd) {
		bar.Show(fmt.Sprintf("%s × %d…", words.Counted(l.clients, "client"), l.batch))
		var library *client.Client
		if f.library {
			library = c
		}
		row := f.measure(ctx, servers, library, l)
		bar.Clear()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		switch {
		case row.Requests > 0:
		case row.err != nil:
			return fmt.Errorf("no append succeeded: %w", row.err)
		default:
			return fmt.Errorf("no append got a response within %g s; see 'cairn cluster status', or allow more --seconds", f.seconds)
		}

		if err := printBench(a, &row, bar); err != nil {
			return err
		}
		if status, err := c.Discover(ctx); err == nil { // the leader may have changed
			if current, err := f.servers(&status, a.Resolved); err == nil {
				servers = current
			}
		}
	}
	return nil
}

// servers returns the nodes to send appends to: the leader and, with --spread, every other live member.
func (f *benchFlags) servers(status *client.Cluster, t *cli.Target) ([]*measure.Server, error) {
	var servers []*measure.Server
	for _, m := range status.Members {
		if m.HTTP == "" { // skip a standby, or a server whose disk was lost
			continue
		}
		server, err := benchServer(m.HTTP, t)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.ID, err)
		}
		server.Log = status.Log // send the log ID, because from this host the address may reach another cluster
		switch {
		case m.ID == status.Leader:
			servers = slices.Insert(servers, 0, server)
		case f.spread && m.Alive:
			servers = append(servers, server)
		}
	}
	if len(servers) == 0 || status.Log == "" {
		return nil, errors.New("the cluster has no leader; see 'cairn cluster status'")
	}
	return servers, nil
}

// BenchRow is the result of one measurement.
type BenchRow struct {
	Clients         int     `json:"clients"`
	Batch           int     `json:"batch"`
	Seconds         float64 `json:"seconds"`
	Requests        uint64  `json:"requests"`
	EventsPerSecond float64 `json:"events_per_second"`
	P50             float64 `json:"p50_ms"`
	P99             float64 `json:"p99_ms"`
	Max             float64 `json:"max_ms"`
	Errors          uint64  `json:"errors"`

	err error // the most recent of the errors counted in Errors
}

// measure runs one load, using plain HTTP if library is nil and the Go client otherwise.
func (f *benchFlags) measure(ctx context.Context, servers []*measure.Server, library *client.Client, l load) BenchRow {
	begin := time.Now().Add(f.warmup)
	end := begin.Add(time.Duration(f.seconds * float64(time.Second)))
	got := measure.Run(ctx, l.clients, begin, end, func(i int) func(context.Context) error {
		return f.appender(servers[i%len(servers)], library, l.batch)
	})
	return BenchRow{
		Clients:         l.clients,
		Batch:           l.batch,
		Seconds:         f.seconds,
		Requests:        got.Took.Count,
		EventsPerSecond: math.Round(float64(got.Took.Count*uint64(l.batch)) / f.seconds),
		P50:             milliseconds(got.Took.Quantile(0.5)),
		P99:             milliseconds(got.Took.Quantile(0.99)),
		Max:             milliseconds(got.Took.Max),
		Errors:          got.Failed,
		err:             got.Err,
	}
}

// appender returns the function that one benchmark client calls to send each append.
func (f *benchFlags) appender(server *measure.Server, library *client.Client, batch int) func(context.Context) error {
	stream := rand.IntN(f.streams)
	nextStream := func() int {
		stream = (stream + 1) % f.streams
		return stream
	}
	if library != nil {
		events := slices.Repeat([]event.Event{{Type: "Measured", Data: benchData(f.size)}}, batch)
		return func(ctx context.Context) error {
			_, err := library.Append(ctx, benchStream(nextStream()), events)
			return err
		}
	}
	r := &benchRequest{server: server, batch: batch, data: benchData(f.size)}
	if f.ids {
		r.nextID = 1 + rand.Uint64N(1e15)
	}
	return func(ctx context.Context) error { return r.send(ctx, nextStream()) }
}

// milliseconds converts d, rounding to two decimal places.
func milliseconds(d time.Duration) float64 { return math.Round(float64(d)/1e4) / 100 }

// The columns have fixed widths, so that each row can be printed as soon as it is measured.
const benchTitles = "clients  batch    events/s  appends/s        p50        p99        max  errors"

func printBench(a *cli.App, r *BenchRow, bar *cli.Progress) error {
	err := a.Print(r, "%7d  %5d  %10s  %9s  %9s  %9s  %9s  %6s\n", r.Clients, r.Batch,
		words.Thousands(int(r.EventsPerSecond)), words.Thousands(int(float64(r.Requests)/r.Seconds)),
		shortMilliseconds(r.P50), shortMilliseconds(r.P99), shortMilliseconds(r.Max), words.Thousands(r.Errors))
	if err != nil {
		return err
	}
	if r.Errors > 0 && a.Text() {
		bar.Printf("the last error: %s", words.OneLine(r.err.Error()))
	}
	return nil
}

func shortMilliseconds(ms float64) string {
	return measure.Short(time.Duration(ms * float64(time.Millisecond)))
}
