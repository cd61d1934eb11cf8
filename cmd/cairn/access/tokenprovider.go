package access

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

func newProvider(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "provider",
		Short: "Manage OpenID Connect providers for users and services",
		Long: `Manage the OpenID Connect providers whose JWTs the cluster accepts in place of tokens.
Their users get permissions from roles, which 'cairn token create --provider' creates.`,
		Example: `  cairn token provider set company --issuer https://login.example --client-id cairn
  cairn token provider list`,
	}
	return cli.AsParent(cmd, newProviderSet(a), &cobra.Command{
		Use: "list", Short: "List the providers", Example: `  cairn token provider list`, Args: cli.NoArgs,
		RunE: a.Handler(providerList),
	}, &cobra.Command{
		Use: "remove NAME", Short: "Remove a provider after revoking its roles", Example: `  cairn token provider remove company`,
		Args: cli.ExactArgs(1, "the name of a provider"),
		RunE: a.Request(func(ctx context.Context, c *client.Client, args []string) error {
			if err := c.RemoveProvider(ctx, args[0]); err != nil {
				return err
			}
			return a.PrintDone(map[string]string{"removed": args[0]}, "removed the provider %s\n", words.Printable(args[0]))
		}),
	})
}

func newProviderSet(a *cli.App) *cobra.Command {
	var p event.Provider
	var ca, keys string
	cmd := &cobra.Command{
		Use:   "set NAME --issuer ADDRESS",
		Short: "Add a provider, or replace all its settings",
		Long: `Add an OpenID Connect provider, or replace all its settings. A node fetches the provider's
keys immediately, and the nodes keep them up to date.

For interactive sign-in, register a public client with PKCE at the provider. Its redirect URIs
are /ui/ at the cluster's public address and, for 'cairn login', http://127.0.0.1/callback
with any port. Its ID tokens must contain the claims that roles use.

If the provider issues no refresh token, list all scopes with --scope, including offline_access.
Some providers also require each user to sign in with 'cairn login --consent'.

For services that already have a JWT, specify the JWT's audience. If the nodes cannot fetch
the provider's keys, pass them with --keys, and repeat that whenever they are rotated.`,
		Example: `  cairn token provider set company --issuer https://login.example --client-id cairn
  cairn token provider set k8s --issuer https://kubernetes.default.svc.cluster.local --audience cairn --issuer-ca ca.crt`,
		Args: cli.ExactArgs(1, "the name of the provider"),
		RunE: func(cmd *cobra.Command, args []string) error {
			p.Name = args[0]
			if p.Issuer == "" || p.ClientID == "" && len(p.Audiences) == 0 {
				return cli.Usagef(cmd, "specify --issuer, and --client-id for users or --audience for services")
			}
			certificates, err := cli.ReadCA("--issuer-ca", ca)
			if err != nil {
				return err
			}
			p.CA = string(certificates)
			if keys != "" {
				set, err := os.ReadFile(keys)
				if err != nil {
					return fmt.Errorf("--keys: %w", err)
				}
				p.Keys = string(set)
			}
			return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				if err := c.SetProvider(ctx, p); err != nil {
					return err
				}
				return a.PrintDone(&p, "set the provider %s; 'cairn token create NAME --provider %[1]s --claim …' grants its users permissions\n", p.Name)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&p.Issuer, "issuer", "", "issuer URL, exactly as in the iss claim")
	flags.StringVar(&p.ClientID, "client-id", "", "ID of the public client for interactive sign-in")
	flags.StringArrayVar(&p.Audiences, "audience", nil, "also accept JWTs issued for this audience; repeatable")
	flags.StringArrayVar(&p.Scopes, "scope", nil, "scope to request in addition to openid (default email, profile, groups and offline_access, if offered); repeatable")
	flags.StringVar(&p.NameClaim, "name-claim", "", "claim used as a new user's name (default email if verified, otherwise sub)")
	flags.StringVar(&ca, "issuer-ca", "", "file with the provider's CA certificate (default: the system roots)")
	flags.StringVar(&keys, "keys", "", "file with the provider's public keys as a JSON Web Key Set; nodes then never fetch them")
	cli.RequireValues(flags, "issuer", "client-id", "audience", "scope", "name-claim", "issuer-ca", "keys")
	return cmd
}

func providerList(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	providers, err := c.Providers(ctx)
	if err != nil {
		return err
	}
	t := a.NewTable("NAME", "ISSUER", "CLIENT ID", "AUDIENCES")
	for _, p := range providers {
		t.Add(&p, cli.Styled(p.Name, cli.Cyan), p.Issuer, p.ClientID, strings.Join(p.Audiences, ", "))
	}
	return t.End()
}

func newTokenAdmit(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "admit NAME", Short: "Let a revoked user sign in again", Example: `  cairn token admit company:ann@example.com`,
		Args: cli.ExactArgs(1, "the name of a user"),
		RunE: a.Request(func(ctx context.Context, c *client.Client, args []string) error {
			if err := c.AdmitUser(ctx, args[0]); err != nil {
				return err
			}
			return a.PrintDone(map[string]string{"admitted": args[0]}, "%s may sign in again\n", words.Printable(args[0]))
		}),
	}
}
