package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/client"
	"cairn/internal/sleep"
)

// defaultNodes lists a node's default address, followed by the addresses used by 'cairn dev' and scripts/cluster.sh.
var defaultNodes = []string{"http://127.0.0.1:7070", "http://127.0.0.1:7010", "http://127.0.0.1:7020", "http://127.0.0.1:7030"}

// app holds the I/O streams and global flags that all commands share.
type app struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	settings       string // path of the node service's settings file; empty means the packaged default

	// serves is set by commands that run nodes or handle events, which need more time for a graceful shutdown.
	serves atomic.Bool

	// The global flags.
	flags   targetFlags
	chosen  *target // the target cluster, resolved from flags on first use; nil until then
	pin     bool
	timeout time.Duration
	output  string
	schemas schemaFlag
	full    bool // tables show complete lines even if they are wider than the terminal
}

// run executes one command line.
func (a *app) run(ctx context.Context, args []string, in io.Reader, stdout, stderr io.Writer) error {
	a.stdin, a.stdout, a.stderr = &stdin{ctx: ctx, from: in}, stdout, stderr
	root := a.newRoot()
	root.SetArgs(args)
	root.SetIn(a.stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	return root.ExecuteContext(ctx)
}

func (a *app) newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "cairn",
		Short: "Append, read and subscribe to events in a Cairn cluster",
		Long: `cairn is the command-line client for Cairn, an event store replicated with Raft.

It prints tables on a terminal and NDJSON (one JSON document per line) in a pipe. The exit
code is 0 on success, 1 on an error, 2 on a usage error, and 3 if an append was rejected
because it conflicts with events in the log.

Some commands have a short name, which the manual uses: 'cairn erase' is 'cairn log erase'.
Others are apply, delete, expire, export, find, import, mirror, recover, verify, why and work.`,
		Example: `  cairn dev                # start a cluster on this machine
  cairn append account-42 --type FundsDeposited --data '{"amount":100}'
  cairn read account-42
  cairn cluster status`,
		Version:       version,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetVersionTemplate("cairn {{.Version}}\n")
	group(root)
	flags := root.PersistentFlags()
	flags.SortFlags = false
	a.flags.add(root)
	flags.BoolVar(&a.pin, "pin", false, "connect only to the given nodes, not to other cluster members")
	durationVar(flags, &a.timeout, "timeout", 10*time.Second, "how long to keep retrying")
	flags.StringVarP(&a.output, "output", "o", "auto", "output format: text, json, csv (tables only) or auto (text on a terminal)")
	settings(flags, "context", "ca", "token-file", "token", "output")
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return a.checkFlags(cmd) }
	root.PersistentPostRun = func(cmd *cobra.Command, _ []string) { a.warnOfUnused(cmd) }
	root.SetFlagErrorFunc(badFlag)
	a.addCommands(root)
	root.SetHelpCommandGroupID("Help:")
	root.InitDefaultHelpCmd()
	if help, _, err := root.Find([]string{"help"}); err == nil {
		help.PreRunE = func(_ *cobra.Command, args []string) error { // reject unknown commands, for which cobra would show the root help
			about, rest, err := root.Find(args)
			if err == nil && len(rest) > 0 && about.HasSubCommands() {
				err = about.Args(about, rest)
			}
			return err
		}
	}
	root.SetCompletionCommandGroupID("Help:")
	refuseSecond(root)
	return root
}

// group configures cmd as a parent of subcommands. Run without a subcommand, it prints its help.
func group(cmd *cobra.Command) {
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		msg := fmt.Sprintf("there is no command %q", args[0])
		if like := similar(cmd, args[0]); len(like) > 0 {
			msg += fmt.Sprintf(" (did you mean %s?)", strings.Join(like, " or "))
		}
		return usagef(cmd, "%s", msg)
	}
	cmd.DisableFlagsInUseLine = true
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
}

// otherWords maps command names that users often guess to the commands to suggest instead.
var otherWords = map[string][]string{
	"add": {"append"}, "publish": {"append"}, "put": {"append"}, "write": {"append"},
	"get": {"read"}, "query": {"read"}, "show": {"read", "state"},
	"follow": {"tail"}, "subscribe": {"tail"}, "watch": {"tail"},
	"list": {"streams"}, "ls": {"streams"},
	"delete": {"erase"}, "remove": {"erase"},
	"start": {"dev", "serve"}, "run": {"dev", "serve"}, "up": {"dev"},
	"status": {"cluster status"}, "nodes": {"cluster status"},
	"version": {"--version"},
}

// similar returns the subcommands that a user may have meant.
func similar(cmd *cobra.Command, word string) []string {
	if !cmd.HasParent() && otherWords[word] != nil {
		return otherWords[word]
	}
	cmd.SuggestionsMinimumDistance = max(1, min(2, len(word)/2))
	return cmd.SuggestionsFor(word)
}

// badFlag explains why the flags of a command can't be parsed.
func badFlag(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return usagef(cmd, "%v", err)
	}
	word := cmp.Or(unknown.GetSpecifiedShortnames(), unknown.GetSpecifiedName())
	word, _, _ = strings.Cut(word, "=")
	var like []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if len(word) > 1 && !f.Hidden && strings.HasPrefix(f.Name, word) {
			like = append(like, "--"+f.Name)
		}
	})
	if len(like) == 0 {
		return usagef(cmd, "%v", err)
	}
	return usagef(cmd, "%v (did you mean %s?)", err, strings.Join(like, " or "))
}

func (a *app) checkFlags(cmd *cobra.Command) error {
	a.flags.pinGiven = cmd.Flags().Changed("pin")
	var err error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if _, place := f.Annotations[mustHaveValue]; place && isEmpty(f) {
			err = usagef(cmd, "--%s is empty", f.Name)
		}
	})
	if err != nil {
		return err
	}
	if !slices.Contains([]string{"auto", "text", "json"}, a.output) && (a.output != "csv" || !slices.Contains(tabular, cmd.CommandPath())) {
		return usagef(cmd, "--output is auto, text or json, not %q", a.output)
	}
	if a.timeout <= 0 {
		return usagef(cmd, "--timeout must be above 0, not %s", a.timeout)
	}
	return nil
}

// text reports whether to print human-readable text instead of JSON.
func (a *app) text() bool {
	return a.output == "text" || a.output == "auto" && isTerminal(a.stdout)
}

// warnOfVariables warns about environment variables that look like misspellings of CAIRN_NODE. It ignores other CAIRN
// variables, which configure a node or are set by Kubernetes for a service named cairn.
func (a *app) warnOfVariables(environment []string) {
	known := &cobra.Command{SuggestionsMinimumDistance: 2}
	known.AddCommand(&cobra.Command{Use: "CAIRN_NODE", Run: func(*cobra.Command, []string) {}})
	for _, variable := range environment {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "CAIRN") && name != "CAIRN_NODE" && len(known.SuggestionsFor(name)) > 0 {
			fmt.Fprintf(a.stderr, "cairn: there is no variable %s; did you mean CAIRN_NODE?\n", name)
		}
	}
}

// connect returns a client and the cluster status from the first node that responds. It retries for up to --timeout,
// but fails immediately if no node accepts a connection.
func (a *app) connect(ctx context.Context) (*client.Client, client.Cluster, error) {
	t, err := a.target()
	if err != nil {
		return nil, client.Cluster{}, err
	}
	c, err := a.client(t, client.Config{RetryFor: a.timeout, AttemptTimeout: min(a.timeout, 5*time.Second), Schemas: a.schemas})
	if err != nil {
		return nil, client.Cluster{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	begun, warned, nobody := time.Now(), false, &unreachableError{nodes: t.nodes, chosen: t.chosen, context: t.context, needsSudo: t.needsSudo}
	for {
		s, err := c.Discover(ctx)
		if err == nil {
			return c, s, nil
		}
		if p, ok := errors.AsType[*client.Problem](err); ok && p.Code != "" && p.Status < 500 {
			if deadline, _ := ctx.Deadline(); p.Code == client.CodeRateLimited && time.Until(deadline) > 2*time.Second && sleep.For(ctx, time.Second) == nil {
				continue
			}
			c.Close()
			return nil, client.Cluster{}, p // a node rejected the request, so a retry would fail too
		}
		again := nobody.err != nil
		if !again || !errors.Is(err, context.DeadlineExceeded) { // keep the earlier error, which is more informative than a timeout
			nobody.err = err
		}
		if !listens(err) || sleep.For(ctx, 250*time.Millisecond) != nil {
			if errors.Is(ctx.Err(), context.Canceled) {
				nobody.err = ctx.Err()
			}
			c.Close()
			return nil, client.Cluster{}, nobody
		}
		if !warned && (again || time.Since(begun) > time.Second) { // do not warn about a single failed request
			warned = true
			fmt.Fprintf(a.stderr, "cairn: no response yet from %s (%s); trying for up to %s\n", strings.Join(t.nodes, ", "), oneLine(lastLine(err)), a.timeout)
		}
	}
}

// listens reports whether any node accepted a connection, given an error of Discover. Such a node may
// respond later.
func listens(err error) bool {
	var all interface{ Unwrap() []error }
	return errors.As(err, &all) && slices.ContainsFunc(all.Unwrap(), func(err error) bool {
		var dial *net.OpError
		return !client.IsUntrusted(err) && (!errors.As(err, &dial) || dial.Op != "dial")
	})
}

// request returns a RunE function that calls f with a client and the command's arguments, limited by --timeout.
func (a *app) request(f func(ctx context.Context, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.withClient(cmd.Context(), func(ctx context.Context, c *client.Client) error { return f(ctx, c, args) })
	}
}

// withClient calls f with a client and a context that expires after --timeout.
func (a *app) withClient(all context.Context, f func(context.Context, *client.Client) error) error {
	return a.clientFor(all, a.timeout, f)
}

// removalTime is how long a command waits for the outcome of an erasure or a deletion.
const removalTime = 10 * time.Minute

// toRemove calls f, which performs an erasure or deletion. If f outlasts --timeout and the cluster has a leader,
// toRemove prints a notice and keeps waiting for up to removalTime.
func (a *app) toRemove(all context.Context, f func(context.Context, *client.Client) error) error {
	return a.clientFor(all, max(removalTime, a.timeout), func(ctx context.Context, c *client.Client) error {
		ctx, end := context.WithCancel(ctx)
		defer end()
		waits := time.AfterFunc(a.timeout, func() {
			if s, err := c.Discover(ctx); err != nil || s.Leader == "" { // without a reachable leader the removal cannot progress
				end()
				return
			}
			fmt.Fprintln(a.stderr, "cairn: still waiting for the outcome; if you interrupt this command, run it again later")
		})
		defer waits.Stop()
		err := f(ctx, c)
		if ctx.Err() != nil && all.Err() == nil {
			err = errors.Join(context.DeadlineExceeded, err)
		}
		return err
	})
}

// clientFor calls f with a client and a context that expires after limit. It fails after --timeout if no node responds.
func (a *app) clientFor(all context.Context, limit time.Duration, f func(context.Context, *client.Client) error) error {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(all, limit)
	defer cancel()
	c, _, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	err = f(ctx, c)
	noResponse := errors.Is(err, context.DeadlineExceeded) || client.IsUnknown(err) || client.IsUnavailable(err)
	// Check the elapsed time instead of ctx: an attempt with the same timeout may expire just before ctx does.
	if noResponse && all.Err() == nil && time.Since(begun) >= a.timeout {
		outage := ""
		if s, err := c.Discover(all); err == nil { // nodes wait for a leader longer than this command does
			outage = outageOf(&s)
		}
		after := a.timeout
		if time.Since(begun) >= limit {
			after = limit
		}
		return &timeoutError{after: after, outage: outage, err: err}
	}
	return err
}
