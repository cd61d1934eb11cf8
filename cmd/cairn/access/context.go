package access

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/feature/signin"
	"cairn/internal/abspath"
)

func NewContext(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "context",
		Short: "Save and select connection settings for clusters",
		Long: `A context is a named set of connection settings: a cluster's nodes, its CA certificate and
your token. Contexts are stored in your configuration directory, readable only by you.

Unless --node or CAIRN_NODE is set, commands use the current context. --context NAME selects
another one for a single command and takes precedence over the environment.

A context's token is never sent to a node that you specify explicitly.`,
		Example: `  cairn context add prod --node https://node-1.example:7070 --ca ca.crt --token-file token
  cairn context use prod
  cairn cluster status --context test`,
	}
	var none bool
	use := &cobra.Command{
		Use:     "use NAME",
		Short:   "Set the current context",
		Example: "  cairn context use prod\n  cairn context use --none",
		Args: func(cmd *cobra.Command, args []string) error {
			if none && len(args) == 0 {
				return nil
			}
			if none {
				return cli.Usagef(cmd, "specify a name or --none, not both")
			}
			return cli.ExactArgs(1, "the name of a context")(cmd, args)
		},
		RunE: func(_ *cobra.Command, args []string) error { return useContext(a, strings.Join(args, "")) },
	}
	use.ValidArgsFunction = cli.CompleteContext
	use.Flags().BoolVar(&none, "none", false, "clear the current context; commands then connect to a local cluster")
	remove := &cobra.Command{
		Use: "remove NAME", Short: "Delete a context and its saved token", Example: "  cairn context remove test",
		Args: cli.ExactArgs(1, "the name of a context"), ValidArgsFunction: cli.CompleteContext,
		RunE: func(_ *cobra.Command, args []string) error { return removeContext(a, args[0]) },
	}
	return cli.AsParent(cmd,
		&cobra.Command{
			Use:   "add NAME",
			Short: "Create or update a context",
			Long: `Save --node, --ca, --token-file and --pin under a name. If the context exists, omitted
values are unchanged. --pin=false disables pinning, here or for any single command.

The token is copied, so you can delete its file. A JWT is instead read from its file on
every use, because JWTs are rotated before they expire.`,
			Example: `  cairn context add prod --node https://node-1.example:7070,https://node-2.example:7070 --ca ca.crt
  cairn context add prod --token-file token`,
			Args:        cli.ExactArgs(1, "the name of a context"),
			Annotations: map[string]string{cli.UsesFlagsAnnotation: "node ca token token-file pin"},
			RunE:        func(cmd *cobra.Command, args []string) error { return addContext(a, cmd, args[0]) },
		},
		&cobra.Command{
			Use: "list", Short: "List the contexts", Example: "  cairn context list", Args: cli.NoArgs,
			RunE: func(*cobra.Command, []string) error { return listContexts(a) },
		},
		use, remove)
}

func addContext(a *cli.App, cmd *cobra.Command, name string) error {
	if strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r == ',' }) {
		return cli.Usagef(cmd, "%q is not a name for a context: it must not contain spaces or commas", name)
	}
	known, err := cli.ReadContexts()
	if err != nil {
		return err
	}
	saved, existed := known.Contexts[name]
	if len(a.Flags.Nodes) > 0 {
		saved.Nodes = slices.Clone(a.Flags.Nodes)
		for i, node := range saved.Nodes {
			if path, local := strings.CutPrefix(node, "unix:"); local && !strings.HasPrefix(path, "/") {
				if path, err = filepath.Abs(path); err != nil { // the context must work from any working directory
					return err
				}
				saved.Nodes[i] = "unix:" + path
			}
		}
	}
	if len(saved.Nodes) == 0 {
		return cli.Usagef(cmd, "specify the address of a node with --node")
	}
	ca, err := cli.ReadCA("--ca", a.Flags.CA)
	if err != nil {
		return err
	}
	if ca != nil {
		saved.CA = string(ca)
	}
	token, err := a.GivenToken()
	if err != nil {
		return err
	}
	if token != "" {
		saved.Token = token
		saved.TokenFile = ""
		saved.Login = nil
	}
	if signin.IsJWT(token) && a.HasTokenFile() {
		if saved.TokenFile, err = abspath.Of(a.Flags.TokenFile); err != nil {
			return err
		}
	}
	if a.Flags.PinGiven {
		saved.Pin = a.Pin
	}
	// Creating a client validates the settings without sending a request.
	c, err := a.NewClient(&cli.Target{Nodes: saved.Nodes, CA: ca, Token: saved.Token}, client.Config{})
	if err != nil {
		return err
	}
	c.Close()
	err = cli.ChangeContexts(func(known *cli.Contexts) error {
		if token == "" { // keep the stored token, which another command may just have renewed
			stored := known.Contexts[name]
			saved.Token = stored.Token
			saved.TokenFile = stored.TokenFile
			saved.Login = stored.Login
		}
		known.Contexts[name] = saved
		return nil
	})
	if err != nil {
		return err
	}
	if existed {
		return a.PrintText("changed context %s", name)
	}
	return a.PrintText("saved context %s; select it with 'cairn context use %s', or with --context %s for a single command", name, name, name)
}

func useContext(a *cli.App, name string) error {
	var used cli.SavedContext
	err := cli.ChangeContexts(func(known *cli.Contexts) (err error) {
		known.Current = name
		if name != "" {
			used, err = known.Find(name)
		}
		return err
	})
	if err != nil {
		return err
	}
	if name == "" {
		return a.PrintText("no context is in use")
	}
	if os.Getenv("CAIRN_NODE") != "" {
		fmt.Fprintln(a.Stderr, "cairn: CAIRN_NODE is set and takes precedence over the context in use")
	}
	return a.PrintText("commands now go to %s: %s", name, strings.Join(used.Nodes, ", "))
}

func removeContext(a *cli.App, name string) error {
	err := cli.ChangeContexts(func(known *cli.Contexts) error {
		_, err := known.Find(name)
		delete(known.Contexts, name)
		if known.Current == name {
			known.Current = ""
		}
		return err
	})
	if err != nil {
		return err
	}
	return a.PrintText("deleted context %s", name)
}

// listedContext is a context as it is listed, without secrets.
type listedContext struct {
	Name    string   `json:"name"`
	Current bool     `json:"current"`
	Nodes   []string `json:"nodes"`
	CA      bool     `json:"ca"`    // a CA certificate is saved
	Token   bool     `json:"token"` // a token is saved
	Pin     bool     `json:"pin,omitzero"`
}

func listContexts(a *cli.App) error {
	known, err := cli.ReadContexts()
	if err != nil {
		return err
	}
	t := a.NewTable("IN USE", "NAME", "TOKEN", "CA", "PIN", "NODES")
	for _, name := range known.Names() {
		c := known.Contexts[name]
		l := listedContext{Name: name, Current: name == known.Current, Nodes: c.Nodes, CA: c.CA != "", Token: c.Token != "", Pin: c.Pin}
		t.Add(l, mark(l.Current), cli.Styled(name, cli.Cyan), mark(l.Token), mark(l.CA), mark(l.Pin), strings.Join(c.Nodes, ", "))
	}
	if len(known.Contexts) == 0 && a.Text() {
		return a.PrintText("there are no contexts yet; add one with 'cairn context add NAME --node ADDRESS'")
	}
	return t.Flush()
}

func mark(yes bool) cli.Cell {
	if yes {
		return cli.Styled("yes", cli.Green)
	}
	return cli.Styled("", cli.Plain)
}
