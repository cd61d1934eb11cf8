package main

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
)

// target is the cluster that a command works with, and the caller's credentials.
type target struct {
	nodes   []string
	chosen  bool                   // true if the user specified the nodes, false for the defaults
	context string                 // name of the context that supplied the nodes, if any
	ca      []byte                 // PEM CA certificates; nil means the system roots
	token   string                 // the token at the start of the command
	source  func() (string, error) // returns the current token; nil if the token cannot change
	login   *login                 // the session behind source, if the context uses 'cairn login'
	pin     bool                   // the context restricts the client to its listed nodes

	// useInstalledNode sets the remaining fields.
	secretFile string            // the cluster secret on this machine
	transport  http.RoundTripper // nil means the client's own
	redirects  map[string]string // addresses to dial in place of others; transport applies them
	needsSudo  bool              // a node is installed, but this user cannot read its settings
}

// label names the cluster in prompts and plans, so that a user notices the wrong environment before data is removed.
func (t *target) label() string {
	addresses := strings.Join(t.nodes, ", ")
	if t.context == "" {
		return printable(addresses)
	}
	return printable(t.context + " (" + addresses + ")")
}

// targetFlags are the flags that choose a target.
type targetFlags struct {
	nodes, from []string // from replaces nodes for commands with a --from flag
	ca          string
	token       string
	tokenFile   string
	context     string
	pinGiven    bool // --pin was set explicitly, to either value
	signsIn     bool // set by login and logout, which must not renew the context's token
}

func (f *targetFlags) add(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringSliceVar(&f.nodes, "node", nil, "address of any node of the cluster (env CAIRN_NODE;\ndefault 127.0.0.1:7070, then 7010, 7020, 7030); repeatable")
	flags.StringVar(&f.context, "context", "", "a cluster saved with 'cairn context add'")
	flags.StringVar(&f.ca, "ca", "", "file with the CA certificate of the nodes (env CAIRN_CA)")
	flags.StringVar(&f.tokenFile, "token-file", "", "file with your token, reloaded when it changes; '-' is stdin (or set CAIRN_TOKEN to the token)")
	flags.StringVar(&f.token, "token", "", "your token; visible to other users of this machine")
	if err := root.RegisterFlagCompletionFunc("context", func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return completeContext(cmd, nil, typed)
	}); err != nil {
		panic(err) // there is no such flag
	}
	requireValues(flags, "node", "context", "ca", "token-file", "token")
}

// usesFlags is the annotation key listing the connection flags that a command uses even though it contacts no cluster.
const usesFlags = "uses"

// warnOfUnused warns about connection flags passed to a command that contacted no cluster. They are not an error,
// because a shell alias may pass them to every command.
func (a *app) warnOfUnused(cmd *cobra.Command) {
	if a.chosen != nil || cmd.HasSubCommands() || cmd.Hidden || cmd.Name() == "help" {
		return
	}
	for _, name := range []string{"node", "context", "ca", "token", "token-file", "pin", "timeout"} {
		given := cmd.Root().PersistentFlags().Changed(name) // check the root's flags, because a command may define its own with the same name
		if given && !slices.Contains(strings.Fields(cmd.Annotations[usesFlags]), name) {
			fmt.Fprintf(a.stderr, "cairn: --%s had no effect on '%s'\n", name, cmd.CommandPath())
		}
	}
}

// target returns the cluster to use. The order of precedence is flags, the context named by --context, the environment,
// the current context, and this machine's node. The last two apply only if they also supply the nodes, so that their
// credentials are never sent to a node specified in another way.
func (a *app) target() (*target, error) {
	if a.chosen == nil { // resolve only once, because a token on stdin cannot be read twice
		t, err := a.choose()
		if err != nil {
			return nil, err
		}
		if t.login != nil && !a.flags.signsIn {
			t.login.warnings = a.stderr
			if t.token, err = t.login.token(); err != nil {
				return nil, err
			}
		}
		a.chosen = t
		if t.pin && !a.flags.pinGiven {
			a.pin = true
		}
	}
	return a.chosen, nil
}

func (a *app) choose() (*target, error) {
	t := &target{nodes: a.flags.from}
	if t.nodes == nil {
		t.nodes = a.flags.nodes
	}
	var err error
	if t.token, err = a.givenToken(); err != nil {
		return nil, err
	}
	if a.hasTokenFile() {
		t.source = client.TokenFile(a.flags.tokenFile)
	}
	if t.ca, err = readAuthority("--ca", a.flags.ca); err != nil {
		return nil, err
	}
	if name := a.flags.context; name != "" {
		known, err := readContexts()
		if err != nil {
			return nil, err
		}
		named, err := known.find(name)
		if err != nil {
			return nil, err
		}
		t.complete(name, named)
	}
	if len(t.nodes) == 0 {
		t.nodes = strings.FieldsFunc(os.Getenv("CAIRN_NODE"), func(r rune) bool { return r == ',' || r == ' ' })
	}
	t.token = cmp.Or(t.token, strings.TrimSpace(os.Getenv("CAIRN_TOKEN")))
	if t.ca == nil {
		if t.ca, err = readAuthority("CAIRN_CA", os.Getenv("CAIRN_CA")); err != nil {
			return nil, err
		}
	}
	if len(t.nodes) == 0 {
		known, err := readContexts()
		if err != nil {
			return nil, err
		}
		if known.Current != "" {
			t.complete(known.Current, known.Contexts[known.Current])
		}
	}
	if len(t.nodes) == 0 {
		a.warnOfVariables(os.Environ())
		if err := a.useInstalledNode(t); err != nil {
			return nil, fmt.Errorf("find this machine's node: %w; name a node with --context, --node or CAIRN_NODE", err)
		}
	}
	if t.chosen = len(t.nodes) > 0; !t.chosen {
		t.nodes = defaultNodes
	}
	return t, nil
}

// complete fills the unset fields of t from a context.
func (t *target) complete(name string, c savedContext) {
	if len(t.nodes) == 0 {
		t.nodes, t.context, t.pin = c.Nodes, name, c.Pin
	}
	if t.token == "" && c.Login != nil {
		t.login = &login{context: name, saved: c}
		t.source = t.login.token
	}
	if t.token == "" && c.TokenFile != "" {
		t.source = client.TokenFile(c.TokenFile)
		if token, err := t.source(); err == nil { // if this fails, the first request reports the error
			t.token = token
		}
	}
	t.token = cmp.Or(t.token, c.Token)
	if t.ca == nil && c.CA != "" {
		t.ca = []byte(c.CA)
	}
}

// hasTokenFile reports whether --token-file names a file that can be read again.
func (a *app) hasTokenFile() bool {
	info, err := os.Stat(a.flags.tokenFile)
	return err == nil && info.Mode().IsRegular() && a.flags.tokenFile != "-"
}

func (a *app) givenToken() (string, error) {
	switch file := a.flags.tokenFile; {
	case file == "":
		return a.flags.token, nil
	case a.flags.token != "":
		return "", &usageError{path: "cairn", msg: "specify --token-file or --token, not both"}
	default:
		b, err := []byte(nil), error(nil)
		if file == "-" {
			b, err = io.ReadAll(a.stdin)
		} else {
			b, err = os.ReadFile(file)
		}
		token := strings.TrimSpace(string(b))
		if err == nil && token == "" {
			err = fmt.Errorf("%s is empty", file)
		}
		if err != nil {
			return "", fmt.Errorf("--token-file: %w", err)
		}
		return token, nil
	}
}

// readAuthority reads a CA certificate file, or returns nil if file is empty. origin names the flag or variable, for
// errors.
func readAuthority(origin, file string) ([]byte, error) {
	if file == "" {
		return nil, nil
	}
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", origin, err)
	}
	if !strings.Contains(string(b), "BEGIN CERTIFICATE") {
		return nil, fmt.Errorf("%s: %s contains no certificate; use a file like ca.crt, which 'cairn cert ca' makes", origin, file)
	}
	return b, nil
}

// withTLS returns c with t's CA, or with t's transport, which includes the CA.
func (t *target) withTLS(c client.Config) client.Config {
	if t.transport == nil {
		c.CA = t.ca
	} else {
		c.Transport, c.Streaming = t.transport, t.transport
	}
	return c
}

// client returns a client for t without sending a request.
func (a *app) client(t *target, c client.Config) (*client.Client, error) {
	c.Nodes, c.Token, c.Fixed = t.nodes, t.token, a.pin
	if t.source != nil {
		c.Token, c.TokenSource = "", t.source
	}
	made, err := client.New(t.withTLS(c))
	if err != nil {
		return nil, &usageError{path: "cairn", msg: strings.TrimPrefix(err.Error(), "client: ")}
	}
	return made, nil
}
