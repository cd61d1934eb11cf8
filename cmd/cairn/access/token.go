package access

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/internal/day"
)

func NewToken(a *cli.App) *cobra.Command {
	secret := ""
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Create, list, rate-limit and revoke access tokens",
		Long: `Manage access tokens. A cluster that runs with -auth requires them. You can create tokens
before you enable authentication.

These commands need an admin token or the cluster secret. With --secret-file, the command
signs its own token, which is valid for one minute.`,
		Example: `  cairn token create billing --append 'invoice-*' --read 'order-*' --secret-file /etc/cairn/secret
  cairn token list
  cairn token revoke billing`,
	}
	cli.AsParent(cmd)
	cmd.PersistentFlags().StringVar(&secret, "secret-file", "", "file with the cluster's secret (env CAIRN_SECRET_FILE)")
	cli.RequireValues(cmd.PersistentFlags(), "secret-file")
	cli.MarkSettings(cmd.PersistentFlags(), "secret-file")
	cmd.AddCommand(newTokenCreate(a), &cobra.Command{
		Use:     "list",
		Short:   "List valid tokens and their permissions",
		Long:    "List valid tokens and their permissions.",
		Example: `  cairn token list --secret-file /etc/cairn/secret`,
		Args:    cli.NoArgs,
		RunE:    a.Handler(tokenList),
	}, &cobra.Command{
		Use:   "revoke NAME...",
		Short: "Permanently revoke a token",
		Long: `Permanently revoke a token. Its open connections are closed, but its timers still fire unless
you cancel them. To remove its name, erase the event in $access that created it.

Tokens that it created, directly or indirectly, remain valid, and the command lists them. A
revoked user cannot sign in again until you run 'cairn token admit'.

A node that has had no leader for a minute may have missed revocations, so it rejects all
tokens except those signed with --secret-file.`,
		Example: `  cairn token revoke billing`,
		Args: func(cmd *cobra.Command, args []string) error {
			return cli.ExactArgs(max(1, len(args)), "the name of a token")(cmd, args)
		},
		RunE: a.Handler(tokenRevoke),
	}, &cobra.Command{
		Use:     "whoami",
		Short:   "Show the current token and its permissions",
		Long:    "Show the name, permissions and expiry of the current token.",
		Example: `  cairn token whoami`,
		Args:    cli.NoArgs,
		RunE:    a.Handler(whoAmI),
	})
	cmd.AddCommand(newTokenLimits(a)...)
	provider := newProvider(a)
	cmd.AddCommand(provider, newTokenAdmit(a))
	for _, sub := range slices.Concat(cmd.Commands(), provider.Commands()) {
		if sub == provider {
			continue
		}
		sub.PreRunE = func(cmd *cobra.Command, _ []string) error {
			return a.BecomeOperator(cmd, secret, os.Getenv("CAIRN_SECRET_FILE"))
		}
	}
	return cmd
}

func newTokenCreate(a *cli.App) *cobra.Command {
	var t client.Token
	var expires string
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a token and print it",
		Long: `Create a named token and print it. It cannot be shown again. Every event appended with the
token records its name.

A trailing '*' in a stream pattern matches any suffix. 'order-*' also matches the stream
'order'. '*' does not match system streams, whose names begin with '$'.

--append 'order-*:OrderPlaced' allows only events of this type. Repeat the flag for
more types.

--tenant acme. creates a tenant's token. It may read and append to the streams with this prefix
and, unless you list projections, read the rows with it. Its tags must look like order:acme.7,
its timer keys get the prefix, and it cannot import erased or unvalidated events. See
docs/tenants.md.

A query requires read permission for every stream that it could match, so restrict it to
streams, a category or a prefix, as in {"stream_prefix":"acme.","items":[…]}. Others need
--read '*', or --condition if used as an append condition. --work also allows queries for the
event types that its consumer group selects. Append permission on a stream also reveals its
version and the reason why a guard rejects an event.

With --provider and --claim, the command creates a role. A role has no secret: it grants its
permissions to all users who sign in through that provider with these claims.`,
		Example: `  cairn token create billing --append 'invoice-*' --read 'order-*' --expires 90d
  cairn token create shop --append 'order-*:OrderPlaced' --append 'order-*:OrderChanged'
  cairn token create dashboard --projection totals
  cairn token create acme --tenant acme.
  cairn token create cleaner --delete 'thread-*'
  cairn token create billing-team --read 'invoice-*' --provider company --claim groups=billing
  export CAIRN_TOKEN=$(cairn token create alice --admin --secret-file /etc/cairn/secret)`,
		Args: cli.ExactArgs(1, "the name of the token"),
		RunE: func(cmd *cobra.Command, args []string) error {
			end, err := cli.ParseFutureTime(cmd, "expires", expires, day.End)
			if err != nil {
				return err
			}
			t.Name = args[0]
			if rightsText(&t.Rights) == "" {
				return cli.Usagef(cmd, "a token needs at least one permission: --tenant, --read, --append, --delete, --projection, --work, --define, --condition, --backup, --metrics or --admin")
			}
			return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) (err error) {
				if t.Expires, err = end.Time(ctx, c); err != nil {
					return err
				}
				return tokenCreate(ctx, a, c, t)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&t.Tenants, "tenant", nil, "allow the streams and rows with this prefix, such as 'acme.', and confine tags and timer keys to it; repeatable")
	flags.StringArrayVar(&t.Read, "read", nil, "allow reading these streams, such as 'order-*'; repeatable")
	flags.StringArrayVar(&t.Append, "append", nil, "allow appending to these streams, such as 'order-*' or, for one event type, 'order-*:OrderPlaced'; repeatable")
	flags.StringArrayVar(&t.Projections, "projection", nil, "allow reading all rows of this projection or, with 'tasks:acme.*', those with a key prefix; repeatable")
	flags.StringArrayVar(&t.Work, "work", nil, "allow receiving and acknowledging this consumer group's events; appending results also needs --append; repeatable")
	flags.StringArrayVar(&t.Delete, "delete", nil, "allow deleting these streams, such as 'thread-*'; repeatable")
	flags.StringArrayVar(&t.Define, "define", nil, "allow defining projections, groups, workflows and schemas with these names, such as 'billing*'; repeatable")
	flags.BoolVar(&t.Metrics, "metrics", false, "allow reading metrics, for a token that needs no other permission")
	flags.Uint32Var(&t.Rate, "rate", 0, rateHelp)
	flags.BoolVar(&t.Condition, "condition", false, "allow any query as an append condition, which reveals only whether it matches")
	flags.BoolVar(&t.Backup, "backup", false, "allow 'cairn backup', which copies all events of all streams")
	flags.BoolVar(&t.Admin, "admin", false, "allow everything")
	flags.StringVar(&t.Provider, "provider", "", "create a role for users of this provider, instead of a secret")
	flags.StringArrayVar(&t.Claims, "claim", nil, "claim required in the user's JWT, such as groups=billing; all must match; repeatable")
	flags.StringVar(&expires, "expires", "", "expiry: 12h or 90d from now, the end of the day 2026-01-31, or 2026-01-31T09:30:00Z (default never)")
	cli.RequireValues(flags, "tenant", "read", "append", "projection", "work", "delete", "define", "provider", "claim", "expires")
	return cmd
}

func tokenCreate(ctx context.Context, a *cli.App, c *client.Client, t client.Token) error {
	made, err := c.CreateToken(ctx, t)
	if err != nil {
		return err
	}
	if a.Output == "json" {
		return a.PrintJSON(&made)
	}
	if t.Provider != "" {
		return a.PrintDone(&made, "created the role %s, for %s\n", words.Printable(made.Name), words.Printable(holderText(&made)))
	}
	if a.Text() {
		fmt.Fprintf(a.Stderr, "this is the token of %s; it can't be shown again:\n", words.Printable(made.Name))
	}
	if _, err = fmt.Fprintln(a.Stdout, words.Printable(made.Secret)); err != nil { // print only the secret to stdout, so that a shell can capture it
		return fmt.Errorf("the token exists, but could not be written: revoke it with 'cairn token revoke %s': %w", words.Printable(made.Name), err)
	}
	return nil
}

func tokenList(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	tokens, err := c.Tokens(ctx)
	if err != nil {
		return err
	}
	t := a.NewTable("NAME", "MAY", "EXPIRES", "LIMIT", "MADE BY")
	for _, token := range tokens {
		t.Add(&token, cli.Styled(token.Name, cli.Cyan), mayText(&token), expiry(&token), limitText(token.Limit), token.MadeBy)
	}
	err = t.End()
	for i := range tokens {
		a.PrintWarnings(tokens[i].Name, tokens[i].Warnings)
	}
	return err
}

func expiry(t *client.Token) string {
	if t.Expires.IsZero() {
		return "never"
	}
	return t.Expires.UTC().Format(time.RFC3339)
}

// mayText describes the permissions of a token, role or user for 'cairn token list'.
func mayText(t *client.Token) string {
	switch {
	case t.User:
		return "what the user's roles allow"
	case t.Provider != "":
		return rightsText(&t.Rights) + "; for " + holderText(t)
	}
	return rightsText(&t.Rights)
}

// holderText describes the users to whom a role applies.
func holderText(t *client.Token) string {
	return "users of " + t.Provider + " with " + strings.Join(t.Claims, " and ")
}

// rightsText formats a set of permissions.
func rightsText(r *event.Rights) string {
	if r.Admin {
		return "everything"
	}
	var parts []string
	for _, kind := range []struct {
		verb string
		of   []string
	}{{"tenant", r.Tenants}, {"read", r.Read}, {"append", r.Append}, {"projection", r.Projections}, {"work", r.Work}, {"delete", r.Delete}, {"define", r.Define}} {
		if len(kind.of) > 0 {
			parts = append(parts, kind.verb+" "+strings.Join(kind.of, " "))
		}
	}
	if r.Condition {
		parts = append(parts, "condition")
	}
	if r.Backup {
		parts = append(parts, "backup")
	}
	if r.Metrics {
		parts = append(parts, "metrics")
	}
	return strings.Join(parts, ", ")
}

func whoAmI(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	who, err := c.WhoAmI(ctx)
	if err != nil {
		return err
	}
	defer a.PrintWarnings(who.Name, who.Warnings)
	if !a.Text() {
		return a.PrintJSON(&who)
	}
	if who.Number != 0 {
		fmt.Fprintf(a.Stdout, "%s, permissions: %s; expires: %s\n", words.Printable(who.Name), words.Printable(rightsText(&who.Rights)), expiry(&who.Token))
	}
	cli.PrintList(a.Stdout, "roles", who.Roles)
	if who.Limit != (event.Limit{}) {
		fmt.Fprintf(a.Stdout, "limit: %s\n", limitText(who.Limit))
	}
	if !who.Required {
		_, err = fmt.Fprintln(a.Stdout, "this cluster does not require tokens: all clients have full access")
	}
	return err
}

func noToken(name string) error {
	return fmt.Errorf("there is no token %q; 'cairn token list' lists all", name)
}
