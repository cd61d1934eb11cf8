package node

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/server"
)

func NewDev(a *cli.App) *cobra.Command {
	var dir string
	var single bool
	cmd := &cobra.Command{
		Use:   "dev [--single [-- PROGRAM [ARGUMENT…]]]",
		Short: "Start a local cluster for development or tests",
		Long: `Start a three-node cluster on this machine. Ctrl-C stops it and deletes its data. To keep
the data for the next start, specify a directory with --data.

The nodes listen on ports 7010, 7020 and 7030 of 127.0.0.1, where all other commands look
for them by default.

--single starts one node on a free port and prints its address as the only line on stdout.
For tests, specify the test command as PROGRAM. It receives the address in CAIRN_NODE. When
it exits, the node stops and cairn exits with the same code.`,
		Example: `  cairn dev
  cairn dev --data ./data
  cairn dev --single -- go test ./...`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && (!single || cmd.ArgsLenAtDash() != 0) {
				return cli.Usagef(cmd, "to run a program, put it after --single --")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			a.SlowShutdown.Store(true)
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGHUP) // also stop when the terminal is closed
			defer stop()
			kept := dir != ""
			dir, err := devDirectory(dir)
			if err != nil {
				return err
			}
			if !kept {
				defer os.RemoveAll(dir)
			}
			switch {
			case len(args) > 0:
				return devProgram(ctx, a, dir, args)
			case single:
				return server.DevSingle(ctx, a.Version, dir, a.Stderr, func(url string) { fmt.Fprintln(a.Stdout, url) })
			}
			return dev(ctx, a, dir, kept)
		},
	}
	cmd.Flags().StringVar(&dir, "data", "", "keep the data in this directory (default: a temporary one, deleted on exit)")
	cmd.Flags().BoolVar(&single, "single", false, "start one node on a free port, for tests")
	cli.RequireValues(cmd.Flags(), "data")
	return cmd
}

// devDirectory creates dir and returns its absolute path. If dir is empty, it creates a temporary directory.
func devDirectory(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "cairn-dev-")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return filepath.Abs(dir)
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
