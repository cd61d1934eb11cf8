// Package cli contains what the commands of cairn share: global flags, the choice of a cluster and credentials, input,
// tables and other output, and the mapping of errors to messages and exit codes. It defines no command.
//
// An App serves one command line. Its methods may be called concurrently only after Target has returned.
package cli

import (
	"context"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cairn/client"
)

// App holds the I/O streams and global flags that all commands share.
type App struct {
	// EndsWork means that the command reports the result of a delivery, which nodes accept even from a paused token. Connect
	// then succeeds without the cluster's status.
	EndsWork bool

	Version        string // version of this program
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	SettingsFile   string // path of the node service's settings file; empty means the packaged default

	// SlowShutdown is set by commands that run nodes or handle events, which need more time for a graceful shutdown.
	SlowShutdown atomic.Bool

	// The global flags.
	Flags    TargetFlags
	Resolved *Target // the target cluster, resolved from flags on first use; nil until then
	Pin      bool
	Timeout  time.Duration
	Output   string
	schemas  schemaFlag
	Full     bool // tables show complete lines even if they are wider than the terminal

	members atomic.Pointer[[]client.Member] // from the status that Connect received last; nil until then
}

// SetStreams sets the standard streams. A blocked read from stdin returns when ctx is cancelled.
func (a *App) SetStreams(ctx context.Context, in io.Reader, stdout, stderr io.Writer) {
	a.Stdin = &stdin{ctx: ctx, from: in}
	a.Stdout = stdout
	a.Stderr = stderr
}

// AddGlobalFlags registers the flags that every command accepts, and the hooks that check them.
func (a *App) AddGlobalFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.SortFlags = false
	a.Flags.add(root)
	flags.BoolVar(&a.Pin, "pin", false, "connect only to the given nodes, not to other cluster members")
	DurationVar(flags, &a.Timeout, "timeout", 10*time.Second, "how long to keep retrying")
	flags.StringVarP(&a.Output, "output", "o", "auto", "output format: text, json, csv (tables only) or auto (text on a terminal)")
	MarkSettings(flags, "context", "ca", "token-file", "token", "output")
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error { return a.checkFlags(cmd) }
	root.PersistentPostRun = func(cmd *cobra.Command, _ []string) { a.warnOfUnused(cmd) }
}

func (a *App) checkFlags(cmd *cobra.Command) error {
	a.Flags.PinGiven = cmd.Flags().Changed("pin")
	var err error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if _, needsValue := f.Annotations[mustHaveValue]; needsValue && isEmpty(f) {
			err = Usagef(cmd, "--%s is empty", f.Name)
		}
	})
	if err != nil {
		return err
	}

	isGeneralFormat := slices.Contains([]string{"auto", "text", "json"}, a.Output)
	isTableAsCSV := a.Output == "csv" && slices.Contains(tabular, cmd.CommandPath())
	if !isGeneralFormat && !isTableAsCSV {
		return Usagef(cmd, "--output is auto, text or json, not %q", a.Output)
	}
	if a.Timeout <= 0 {
		return Usagef(cmd, "--timeout must be above 0, not %s", a.Timeout)
	}
	return nil
}

// Text reports whether to print human-readable text instead of JSON.
func (a *App) Text() bool {
	return a.Output == "text" || a.Output == "auto" && IsTerminal(a.Stdout)
}
