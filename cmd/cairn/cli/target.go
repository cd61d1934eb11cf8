package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/words"
)

// Target is the cluster that a command works with, and the caller's credentials.
type Target struct {
	Nodes    []string
	Explicit bool                   // true if the user specified the nodes, false for the defaults
	Context  string                 // name of the context that supplied the nodes, if any
	CA       []byte                 // PEM CA certificates; nil means the system roots
	Token    string                 // the token at the start of the command
	Source   func() (string, error) // returns the current token; nil if the token cannot change
	login    *login                 // the session behind Source, if the context uses 'cairn login'
	pin      bool                   // the context restricts the client to its listed nodes

	// useLocalNode sets the remaining fields.
	secretFile string            // the cluster secret on this machine
	transport  http.RoundTripper // nil means the client's own
	local      CertifiedNode     // applied by transport
	needsSudo  bool              // a node is installed, but this user cannot read its settings
}

// Label names the cluster in prompts and plans, so that a user notices the wrong environment before data is removed.
func (t *Target) Label() string {
	if !t.Explicit { // the default addresses are only candidates
		return "the local cluster"
	}
	addresses := strings.Join(t.Nodes, ", ")
	if t.Context == "" {
		return words.Printable(addresses)
	}
	return words.Printable(t.Context + " (" + addresses + ")")
}

// TargetFlags are the flags that choose a target.
type TargetFlags struct {
	Nodes, From []string // From replaces Nodes for commands with a --from flag
	CA          string
	Token       string
	TokenFile   string
	Context     string
	PinGiven    bool // --pin was set explicitly, to either value
	SignsIn     bool // set by login and logout, which must not renew the context's token
}

func (f *TargetFlags) add(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringSliceVar(&f.Nodes, "node", nil, "address of any node of the cluster (env CAIRN_NODE;\ndefault 127.0.0.1:7070, then 7010, 7020, 7030); repeatable")
	flags.StringVar(&f.Context, "context", "", "a cluster saved with 'cairn context add'")
	flags.StringVar(&f.CA, "ca", "", "file with the CA certificate of the nodes (env CAIRN_CA)")
	flags.StringVar(&f.TokenFile, "token-file", "", "file with your token, reloaded when it changes; '-' is stdin (or set CAIRN_TOKEN to the token)")
	flags.StringVar(&f.Token, "token", "", "your token; visible to other users of this machine")
	RequireValues(flags, "node", "context", "ca", "token-file", "token")
}

// UsesFlagsAnnotation is the annotation key listing the connection flags that a command uses even though it contacts no cluster.
const UsesFlagsAnnotation = "uses"

// warnOfUnused warns about connection flags passed to a command that contacted no cluster. They are not an error,
// because a shell alias may pass them to every command.
func (a *App) warnOfUnused(cmd *cobra.Command) {
	if a.Resolved != nil || cmd.HasSubCommands() || cmd.Hidden || cmd.Name() == "help" {
		return
	}
	for _, name := range []string{"node", "context", "ca", "token", "token-file", "pin", "timeout"} {
		given := cmd.Root().PersistentFlags().Changed(name) // check the root's flags, because a command may define its own with the same name
		if given && !slices.Contains(strings.Fields(cmd.Annotations[UsesFlagsAnnotation]), name) {
			fmt.Fprintf(a.Stderr, "cairn: --%s had no effect on '%s'\n", name, cmd.CommandPath())
		}
	}
}

// Target returns the cluster to use. The order of precedence is flags, the context named by --context, the environment,
// the current context, and this machine's node. The last two apply only if they also supply the nodes, so that their
// credentials are never sent to a node specified in another way.
func (a *App) Target() (*Target, error) {
	if a.Resolved != nil { // resolve only once, because a token on stdin cannot be read twice
		return a.Resolved, nil
	}

	t, err := a.choose()
	if err != nil {
		return nil, err
	}
	if t.login != nil && !a.Flags.SignsIn {
		t.login.warnings = a.Stderr
		if t.Token, err = t.login.token(); err != nil {
			return nil, err
		}
	}
	a.Resolved = t
	if t.pin && !a.Flags.PinGiven {
		a.Pin = true
	}
	return a.Resolved, nil
}

// choose consults the sources in the order that Target describes. Each fills only what the earlier ones left unset.
func (a *App) choose() (*Target, error) {
	t := &Target{Nodes: a.Flags.From}
	if t.Nodes == nil {
		t.Nodes = a.Flags.Nodes
	}
	var err error
	if t.Token, err = a.GivenToken(); err != nil {
		return nil, err
	}
	if a.HasTokenFile() {
		t.Source = client.TokenFile(a.Flags.TokenFile)
	}
	if t.CA, err = ReadCA("--ca", a.Flags.CA); err != nil {
		return nil, err
	}

	if name := a.Flags.Context; name != "" {
		known, err := ReadContexts()
		if err != nil {
			return nil, err
		}
		named, err := known.Find(name)
		if err != nil {
			return nil, err
		}
		t.complete(name, named)
	}

	if len(t.Nodes) == 0 {
		t.Nodes = strings.FieldsFunc(os.Getenv("CAIRN_NODE"), func(r rune) bool { return r == ',' || r == ' ' })
	}
	t.Token = cmp.Or(t.Token, strings.TrimSpace(os.Getenv("CAIRN_TOKEN")))
	if t.CA == nil {
		if t.CA, err = ReadCA("CAIRN_CA", os.Getenv("CAIRN_CA")); err != nil {
			return nil, err
		}
	}

	if len(t.Nodes) == 0 {
		known, err := ReadContexts()
		if err != nil {
			return nil, err
		}
		if known.Current != "" {
			t.complete(known.Current, known.Contexts[known.Current])
		}
	}

	if len(t.Nodes) == 0 {
		a.warnOfVariables(os.Environ())
		if err := a.useLocalNode(t); err != nil {
			return nil, fmt.Errorf("find this machine's node: %w; name a node with --context, --node or CAIRN_NODE", err)
		}
	}
	t.Explicit = len(t.Nodes) > 0
	if !t.Explicit {
		t.Nodes = defaultNodes
	}
	return t, nil
}

// complete fills the unset fields of t from a context.
func (t *Target) complete(name string, c SavedContext) {
	if len(t.Nodes) == 0 {
		t.Nodes = c.Nodes
		t.Context = name
		t.pin = c.Pin
	}
	if t.Token == "" && c.Login != nil {
		t.login = &login{context: name, saved: c}
		t.Source = t.login.token
	}
	if t.Token == "" && c.TokenFile != "" {
		t.Source = client.TokenFile(c.TokenFile)
		if token, err := t.Source(); err == nil { // if this fails, the first request reports the error
			t.Token = token
		}
	}
	t.Token = cmp.Or(t.Token, c.Token)
	if t.CA == nil && c.CA != "" {
		t.CA = []byte(c.CA)
	}
}

// HasTokenFile reports whether --token-file names a file that can be read again.
func (a *App) HasTokenFile() bool {
	info, err := os.Stat(a.Flags.TokenFile)
	return err == nil && info.Mode().IsRegular() && a.Flags.TokenFile != "-"
}

// GivenToken returns the token from --token or --token-file, or "" if neither is set.
func (a *App) GivenToken() (string, error) {
	file := a.Flags.TokenFile
	if file == "" {
		return a.Flags.Token, nil
	}
	if a.Flags.Token != "" {
		return "", &UsageError{path: "cairn", msg: "specify --token-file or --token, not both"}
	}

	content, err := a.ReadBytes(file)
	if err != nil {
		return "", fmt.Errorf("--token-file: %w", err)
	}
	token := strings.TrimSpace(string(content))
	if token == "" {
		return "", fmt.Errorf("--token-file: %s is empty", file)
	}
	return token, nil
}

// ReadCA reads a CA certificate file, or returns nil if file is empty. origin names the flag or variable, for
// errors.
func ReadCA(origin, file string) ([]byte, error) {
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

// WithTLS returns c with t's CA, or with t's transport, which includes the CA.
func (t *Target) WithTLS(c client.Config) client.Config {
	if t.transport == nil {
		c.CA = t.CA
	} else {
		c.Transport, c.Streaming = t.transport, t.transport
	}
	return c
}

// NewClient returns a client for t without sending a request.
func (a *App) NewClient(t *Target, config client.Config) (*client.Client, error) {
	config.Nodes = t.Nodes
	config.Token = t.Token
	config.Fixed = a.Pin
	if t.Source != nil {
		config.Token = ""
		config.TokenSource = t.Source
	}
	c, err := client.New(t.WithTLS(config))
	if err != nil {
		return nil, &UsageError{path: "cairn", msg: strings.TrimPrefix(err.Error(), "client: ")}
	}
	return c, nil
}

// defaultNodes lists a node's default address, followed by the addresses used by 'cairn dev' and scripts/cluster.sh.
var defaultNodes = []string{"http://127.0.0.1:7070", "http://127.0.0.1:7010", "http://127.0.0.1:7020", "http://127.0.0.1:7030"}

// warnOfVariables warns about environment variables that look like misspellings of CAIRN_NODE. It ignores other CAIRN
// variables, which configure a node or are set by Kubernetes for a service named cairn.
func (a *App) warnOfVariables(environment []string) {
	// The variable poses as a subcommand, so that cobra's spelling suggestions apply to it.
	known := &cobra.Command{SuggestionsMinimumDistance: 2}
	known.AddCommand(&cobra.Command{Use: "CAIRN_NODE", Run: func(*cobra.Command, []string) {}})
	for _, variable := range environment {
		name, _, _ := strings.Cut(variable, "=")
		exists := name == "CAIRN_NODE" || name == "CAIRN_ZONE"
		if strings.HasPrefix(name, "CAIRN") && !exists && len(known.SuggestionsFor(name)) > 0 {
			fmt.Fprintf(a.Stderr, "cairn: there is no variable %s; did you mean CAIRN_NODE?\n", name)
		}
	}
}
