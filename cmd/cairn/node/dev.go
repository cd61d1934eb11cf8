package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/internal/abspath"
	"cairn/server"
)

// NewDev returns the command that runs a local cluster. It calls run to create a copy or apply a folder with other commands.
func NewDev(a *cli.App, run Runner) *cobra.Command {
	var f devFlags
	cmd := &cobra.Command{
		Use:   "dev [--single [-- PROGRAM [ARGUMENT…]]]",
		Short: "Start a local cluster for development or tests",
		Long: `Start a three-node cluster on this machine. Ctrl-C stops it and deletes its data. To keep
the data for the next start, specify a directory with --data.

The nodes listen on ports 7010, 7020 and 7030 of 127.0.0.1, where all other commands look
for them by default.

--single starts one node on a free port and prints its address as the only line on stdout.
For tests, specify the test command as PROGRAM. It receives the address in CAIRN_NODE. When
it exits, the node stops and cairn exits with the same code.

--apply releases a definitions folder, as 'cairn apply --yes' does, before PROGRAM starts or the
address is printed. If the release fails, the nodes stop.

--from starts one node with a copy of existing data: a backup or its tar file, an archive (a
directory or s3://BUCKET/PREFIX), the output of 'cairn export --full', or the data directory of
a stopped node. '-' reads a tar file or an export from stdin. The source is only read.

The source's consumer groups, webhooks, timers, workflows and expiry are paused until 'cairn
resume'. The node has a new log ID, no peers and no archive, and it ignores the CAIRN_ variables
that could give it any. If the original requires tokens, the command creates an admin token for
the copy, which PROGRAM receives in CAIRN_TOKEN. With --data, later starts open the same copy,
with or without --from.`,
		Example: `  cairn dev
  cairn dev --data ./data
  cairn dev --single -- go test ./...
  cairn dev --single --apply definitions -- npm start
  cairn dev --from /backup/orders
  cairn dev --from acme.ndjson --data ./acme`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && (!f.single || cmd.ArgsLenAtDash() != 0) {
				return cli.Usagef(cmd, "to run a program, put it after --single --")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGHUP) // also stop when the terminal is closed
			defer stop()
			f.program = args
			if f.from != "" || f.dir != "" && holdsCopy(f.dir) {
				if f.definitions != "" {
					return cli.Usagef(cmd, "--apply does not work on a copy; start the copy, and then run 'cairn apply'")
				}
				return devCopy(ctx, a, run, f)
			}
			return devPlain(ctx, a, run, f)
		},
	}
	cmd.Flags().StringVar(&f.dir, "data", "", "keep the data in this directory (default: a temporary one, deleted on exit)")
	cmd.Flags().BoolVar(&f.single, "single", false, "start one node on a free port, for tests")
	cmd.Flags().StringVar(&f.from, "from", "", "open a copy of this backup, archive, export or stopped node, with work paused")
	cmd.Flags().StringVar(&f.definitions, "apply", "", "release this definitions folder once the nodes are ready")
	cli.RequireValues(cmd.Flags(), "data", "from", "apply")
	return cmd
}

// devFlags holds the flags and arguments of 'cairn dev'.
type devFlags struct {
	dir, from   string
	definitions string
	single      bool
	program     []string
}

// devPlain runs a cluster whose log began empty.
func devPlain(ctx context.Context, a *cli.App, run Runner, f devFlags) error {
	a.SlowShutdown.Store(true)
	kept := f.dir != ""
	if kept {
		if err := checkOtherData(ctx, a, f.dir); err != nil {
			return err
		}
	}
	dir, err := devDirectory(f.dir)
	if err != nil {
		return err
	}
	if !kept {
		defer os.RemoveAll(dir)
	}
	serve := func(ctx context.Context, up func(urls []string)) error { return devServe(ctx, a, run, f, dir, up) }
	switch {
	case len(f.program) > 0:
		return devProgram(ctx, a, f.program, func(ctx context.Context, up func(variables ...string)) error {
			return serve(ctx, func(urls []string) { up("CAIRN_NODE=" + urls[0]) })
		})
	case f.single:
		return serve(ctx, func(urls []string) { fmt.Fprintln(a.Stdout, urls[0]) })
	}
	return dev(ctx, a, dir, kept, serve)
}

// devServe runs one or three nodes in dir until ctx is done. It calls up when they are ready and have the definitions of --apply.
func devServe(ctx context.Context, a *cli.App, run Runner, f devFlags, dir string, up func(urls []string)) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var applyErr error
	ready := func(urls []string) {
		if f.definitions != "" {
			// The plan goes to stderr, because stdout belongs to the program or the address.
			applyErr = run(ctx, []string{"apply", "--node", urls[0], "--file", f.definitions, "--yes", "-o", "text"}, nil, a.Stderr, a.Stderr)
			if applyErr != nil {
				stop()
				return
			}
			fmt.Fprintf(a.Stderr, "the web UI is at %s/ui/\n", urls[0])
			if f.single { // the CLI looks only at the default ports
				fmt.Fprintf(a.Stderr, "to use the CLI in another terminal, run: export CAIRN_NODE=%s\n", urls[0])
			}
		}
		up(urls)
	}
	var err error
	if f.single {
		err = server.DevSingle(ctx, a.Version, dir, a.Stderr, func(url string) { ready([]string{url}) })
	} else {
		err = server.Dev(ctx, a.Version, dir, a.Stderr, ready)
	}
	return errors.Join(applyErr, err)
}

// devDirectory creates dir and returns its absolute path. If dir is empty, it creates a temporary directory.
func devDirectory(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "cairn-dev-")
	}
	dir, err := abspath.OfStored(dir, holdsDevLog)
	if err != nil {
		return "", err
	}
	return dir, os.MkdirAll(dir, 0o700)
}

func dev(ctx context.Context, a *cli.App, dir string, kept bool, serve func(context.Context, func(urls []string)) error) error {
	fate := "will be deleted"
	if kept {
		fate = "are kept"
	}
	fmt.Fprintf(a.Stderr, "starting three nodes; data and logs are in %s\n", dir)
	err := serve(ctx, func(urls []string) {
		fmt.Fprintf(a.Stdout, firstSteps, strings.Join(urls, "\n  "), os.Args[0], urls[1], fate)
	})
	if err == nil {
		fmt.Fprintf(a.Stderr, "stopped; the data %s\n", strings.Replace(fate, "will be", "are", 1))
	}
	return err
}

const firstSteps = `
Cairn is running, with three nodes:

  %s

Try this in another terminal:

  %[2]s append account-42 --type FundsDeposited --data '{"amount":100}'
  %[2]s read account-42
  %[2]s tail    # prints new events; append again to see one
  curl %[3]s/v1/streams/account-42/events

See it in a browser: %[3]s/ui/

Ctrl-C stops the cluster. Its data %[4]s.
`
