package access

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/oauth2"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/signin"
)

// loginTime is how long the user has to sign in at the identity provider.
const loginTime = 15 * time.Minute

type loginFlags struct {
	provider          string
	device, noBrowser bool
	consent           bool
	port              uint16
}

func NewLogin(a *cli.App) *cobra.Command {
	var f loginFlags
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Sign in through an OpenID Connect provider",
		Long: `Open a browser to sign in with an OpenID Connect provider configured in the cluster. The
session replaces the context's token, and commands refresh it automatically.

On a machine without a browser, use --device and enter the code on another machine.`,
		Example: `  cairn context add prod --node https://node-1.example:7070 --ca ca.crt
  cairn login --context prod
  cairn login --device`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return login(a, cmd, &f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.provider, "provider", "", "identity provider, if the cluster has several")
	flags.BoolVar(&f.device, "device", false, "use the device flow: print a code to enter on another machine")
	flags.BoolVar(&f.noBrowser, "no-browser", false, "print the sign-in URL instead of opening a browser")
	flags.BoolVar(&f.consent, "consent", false, "ask for consent (prompt=consent), which some providers require for a refresh token")
	flags.Uint16Var(&f.port, "port", 0, "port of the redirect URL, if the provider requires a fixed one (default any)")
	cli.RequireValues(flags, "provider")
	return cmd
}

func NewLogout(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "logout",
		Short:   "Remove a context's saved session",
		Long:    "Remove the session that 'cairn login' saved in the context. You remain signed in at the provider.",
		Example: `  cairn logout --context prod`,
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			t, err := loginTarget(a, cmd)
			if err != nil {
				return err
			}
			err = cli.ChangeContexts(func(known *cli.Contexts) error {
				saved := known.Contexts[t.Context]
				if saved.Login == nil {
					return fmt.Errorf("you are not signed in to the context %s", t.Context)
				}
				saved.Token, saved.Login = "", nil
				known.Contexts[t.Context] = saved
				return nil
			})
			if err != nil {
				return err
			}
			warnOfTokenVariable(a)
			return a.PrintText("signed out of %s", t.Context)
		},
	}
}

// loginTarget returns the target cluster with its token cleared. It fails unless the target comes from a context.
func loginTarget(a *cli.App, cmd *cobra.Command) (*cli.Target, error) {
	a.Flags.SignsIn = true
	t, err := a.Target()
	if err != nil {
		return nil, err
	}
	if t.Context == "" {
		return nil, cli.Usagef(cmd, "a session is kept in a context: save one with 'cairn context add NAME --node ADDRESS', and name it with --context")
	}
	t.Token, t.Source = "", nil
	return t, nil
}

func login(a *cli.App, cmd *cobra.Command, f *loginFlags) error {
	if f.consent && f.device {
		return cli.Usagef(cmd, "--consent applies only to browser sign-in; omit it or --device")
	}
	t, err := loginTarget(a, cmd)
	if err != nil {
		return err
	}
	providers, err := askOnce(cmd.Context(), a, t, (*client.Client).SignInProviders)
	if err != nil && !client.IsNotFound(err) { // older nodes don't have the route
		return err
	}
	p, err := chooseProvider(cmd, providers, f.provider)
	if err != nil {
		return err
	}
	session, err := askProvider(cmd.Context(), a, signin.Flow(p), f)
	if err != nil {
		return err
	}
	t.Token, t.Source = session.Token, nil
	who, err := askOnce(cmd.Context(), a, t, (*client.Client).WhoAmI)
	if refusal, ok := errors.AsType[*client.Problem](err); ok && refusal.Code == client.CodeUnauthenticated {
		return fmt.Errorf("the cluster rejected the sign-in: %s", refusal.Detail)
	}
	if err != nil {
		return err
	}
	err = cli.ChangeContexts(func(known *cli.Contexts) error {
		saved, err := known.Find(t.Context)
		saved.SetSession(p, session)
		known.Contexts[t.Context] = saved
		return err
	})
	if err != nil {
		return err
	}
	if session.Refresh == "" {
		fmt.Fprintf(a.Stderr, "cairn: the provider gave no refresh token, so you have to sign in again after %s; "+
			"some providers require 'cairn login --consent', or a scope: see 'cairn token provider set --help'\n", expiry(&who.Token))
	}
	warnOfTokenVariable(a)
	return a.PrintDone(&who, "signed in to %s as %s, permissions: %s\n", t.Context, words.Printable(who.Name), words.Printable(rightsText(&who.Rights)))
}

// warnOfTokenVariable warns if CAIRN_TOKEN is set, because it takes precedence over the current context.
func warnOfTokenVariable(a *cli.App) {
	if strings.TrimSpace(os.Getenv("CAIRN_TOKEN")) != "" {
		fmt.Fprintln(a.Stderr, "cairn: commands may still use the token in CAIRN_TOKEN; run 'unset CAIRN_TOKEN' to prevent that")
	}
}

// askOnce calls f with a client that skips cluster discovery, because discovery requires a token.
func askOnce[T any](ctx context.Context, a *cli.App, t *cli.Target, f func(*client.Client, context.Context) (T, error)) (none T, _ error) {
	c, err := a.NewClient(t, client.Config{RetryFor: a.Timeout})
	if err != nil {
		return none, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, a.Timeout) // without a deadline, the client would retry for as long as the user is paused
	defer cancel()
	return f(c, ctx)
}

func chooseProvider(cmd *cobra.Command, all []api.SignInProvider, name string) (api.SignInProvider, error) {
	var names []string
	for _, p := range all {
		if p.Name == name || name == "" && len(all) == 1 {
			return p, nil
		}
		names = append(names, words.Printable(p.Name))
	}
	if len(all) == 0 {
		return api.SignInProvider{}, errors.New("this cluster has no provider for interactive sign-in; an administrator adds one with 'cairn token provider set'")
	}
	return api.SignInProvider{}, cli.Usagef(cmd, "choose a provider with --provider: %s", strings.Join(names, ", "))
}

// askProvider runs the browser or device sign-in flow and returns the session.
func askProvider(ctx context.Context, a *cli.App, flow signin.Flow, f *loginFlags) (s api.Session, err error) {
	ctx, cancel := context.WithTimeout(ctx, loginTime)
	defer cancel()
	switch {
	case !f.device:
		s, err = askInBrowser(ctx, a, flow, f)
	case flow.DeviceURL == "":
		err = fmt.Errorf("the provider %q has no device flow; use --no-browser --port N, and forward that port with 'ssh -L'", flow.Name)
	default:
		s, err = flow.Device(ctx, func(address, code string) {
			fmt.Fprintf(a.Stderr, "open %s on any machine; your code is %s\n", words.Printable(address), words.Printable(code))
		})
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("the sign-in was not completed within %s", loginTime)
	}
	return s, err
}

func askInBrowser(ctx context.Context, a *cli.App, flow signin.Flow, f *loginFlags) (api.Session, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(int(f.port)))
	if err != nil {
		return api.Session{}, err
	}
	state := rand.Text()
	redirect := "http://" + listener.Addr().String() + "/callback"
	callbacks := make(chan url.Values, 1)
	server := &http.Server{Handler: callback(state, callbacks), ReadHeaderTimeout: 10 * time.Second}
	go func() { _ = server.Serve(listener) }() // Serve returns when the server is closed
	defer server.Close()
	// OpenID Connect Core, section 11, ties offline_access to this prompt. It is opt-in, because many providers issue
	// refresh tokens without it, and some organizations do not allow users to consent.
	var options []oauth2.AuthCodeOption
	if f.consent {
		options = append(options, oauth2.SetAuthURLParam("prompt", "consent"))
	}
	address, verifier, err := flow.Address(redirect, state, options...)
	if err != nil {
		return api.Session{}, err
	}
	fmt.Fprintf(a.Stderr, "sign in at %s\n", words.Printable(address))
	if !f.noBrowser {
		remove, err := cli.OpenBrowser(address)
		defer remove()
		if err != nil {
			fmt.Fprintf(a.Stderr, "cairn: can't open a browser: %v; open the address yourself, or use --device\n", err)
		}
	}
	select {
	case <-ctx.Done():
		return api.Session{}, ctx.Err()
	case query := <-callbacks:
		if query.Has("iss") && query.Get("iss") != flow.Issuer {
			return api.Session{}, fmt.Errorf("the browser came back from %q, which is another provider", query.Get("iss"))
		}
		if query.Get("code") == "" {
			return api.Session{}, &signin.RefusedError{Provider: flow.Name, Reason: words.Printable(query.Get("error_description") + " (" + query.Get("error") + ")")}
		}
		return flow.Exchange(ctx, query.Get("code"), verifier, redirect)
	}
}

// callback handles the provider's redirect and sends its query parameters to came. It rejects requests without the
// random state, which other local programs cannot know.
func callback(state string, came chan<- url.Values) http.HandlerFunc {
	const done = "You can close this tab. 'cairn login' shows the result in the terminal.\n"
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("state") != state {
			http.Error(w, "this is not the sign-in that 'cairn login' waits for", http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Length", strconv.Itoa(len(done)))
		fmt.Fprint(w, done)
		_ = http.NewResponseController(w).Flush() // flush before the server is closed; an error means that the browser disconnected
		select {
		case came <- r.URL.Query():
		default:
		}
	}
}
