package cli

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"cairn/cluster/wire"
	"cairn/fsm/access"
)

// AcceptSecret lets cmd authenticate with the cluster secret, which nodes can verify without a leader. It uses
// the local node's secret only over HTTPS, because a node has one even if the cluster requires no tokens.
func (a *App) AcceptSecret(cmd *cobra.Command) {
	file := cmd.Flags().String("secret-file", "", "file with the cluster's secret, to use instead of a token")
	RequireValues(cmd.Flags(), "secret-file")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return a.BecomeOperator(cmd, *file, "") }
}

// BecomeOperator replaces the caller's token with a short-lived operator token if the cluster secret is provided.
// If there is neither a file nor a token, it reads fallback, or else the secret of this machine's node.
func (a *App) BecomeOperator(cmd *cobra.Command, file, fallback string) error {
	t, err := a.Target()
	if err != nil {
		return err
	}
	if file == "" && t.Token == "" {
		file = cmp.Or(fallback, t.secretFile)
	}
	if file == "" {
		return nil
	}
	secret, err := wire.ReadSecret(file)
	if err != nil {
		return Usagef(cmd, "--secret-file: %v", err)
	}
	o, err := access.NewOperator(secret)
	if err != nil {
		return err
	}
	t.Token = o.Token(time.Now())
	t.Source = func() (string, error) { return o.Token(time.Now()), nil } // a command may outlast one token
	return nil
}
