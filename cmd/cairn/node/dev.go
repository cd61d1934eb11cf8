package node

import (
	"context"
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

// NewDev returns the command that runs a local cluster. It calls run to create a copy with other commands.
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
				return devCopy(ctx, a, run, f)
			}
			return devPlain(ctx, a, f)
		},
	}
	cmd.Flags().StringVar(&f.dir, "data", "", "keep the data in this directory (default: a temporary one, deleted on exit)")
	cmd.Flags().BoolVar(&f.single, "single", false, "start one node on a free port, for tests")
	cmd.Flags().StringVar(&f.from, "from", "", "open a copy of this backup, archive, export or stopped node, with work paused")
	cli.RequireValues(cmd.Flags(), "data", "from")
	return cmd
}

// devFlags holds the flags and arguments of 'cairn dev'.
type devFlags struct {
	dir, from string
	single    bool
	program   []string
}

// devPlain runs a cluster whose log began empty.
func devPlain(ctx context.Context, a *cli.App, f devFlags) error {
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
	switch {
	case len(f.program) > 0:
		return devProgram(ctx, a, f.program, func(ctx context.Context, up func(variables ...string)) error {
			return server.DevSingle(ctx, a.Version, dir, a.Stderr, func(url string) { up("CAIRN_NODE=" + url) })
		})
	case f.single:
		return server.DevSingle(ctx, a.Version, dir, a.Stderr, func(url string) { fmt.Fprintln(a.Stdout, url) })
	}
	return dev(ctx, a, dir, kept)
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

func dev(ctx context.Context, a *cli.App, dir string, kept bool) error {
	fate := "will be deleted"
	if kept {
		fate = "are kept"
	}
	fmt.Fprintf(a.Stderr, "starting three nodes; data and logs are in %s\n", dir)
	err := server.Dev(ctx, a.Version, dir, a.Stderr, func(urls []string) {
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
