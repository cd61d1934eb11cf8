package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"cairn/client"
	"cairn/cluster/wire"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/fsm/access"
	"cairn/internal/scratch"
	eventlog "cairn/log"
	"cairn/server"
	"cairn/snapshot"
)

// devCopy runs one node with a copy of f.from, or with the copy that an earlier run has left in f.dir.
func devCopy(ctx context.Context, a *cli.App, run Runner, f devFlags) error {
	source, err := resolveSource(f.from)
	if err != nil {
		return err
	}
	open := func(dir string) error {
		d := copyDir(dir)
		lock, err := d.claim(source)
		if err != nil {
			return err
		}
		defer lock.Close()
		if err := d.prepare(ctx, a, run, source); err != nil {
			return err
		}
		a.SlowShutdown.Store(true) // only now, because copying may be blocked on a pipe, and can stop anywhere
		return d.run(ctx, a, f)
	}
	if f.dir == "" {
		return scratch.With(open) // the events of a killed process do not stay in TMPDIR
	}
	return open(f.dir)
}

// run serves the copy until ctx is done or f.program exits.
func (d copyDir) run(ctx context.Context, a *cli.App, f devFlags) error {
	if len(f.program) > 0 {
		return devProgram(ctx, a, f.program, func(ctx context.Context, up func(variables ...string)) error {
			return d.serve(ctx, a, f.single, func(c openCopy) { up("CAIRN_NODE="+c.url, "CAIRN_TOKEN="+c.token) })
		})
	}
	return d.serve(ctx, a, f.single, func(c openCopy) {
		out := a.Stdout
		if f.single {
			fmt.Fprintln(a.Stdout, c.url)
			out = a.Stderr
		}
		fmt.Fprint(out, d.firstSteps(c, f.dir))
	})
}

// openCopy describes a copy that accepts requests.
type openCopy struct {
	url    string
	token  string // "" if the log requires no tokens
	paused bool   // work waits for 'cairn resume'
}

// serve runs the node until ctx is done, and calls up when clients can use it.
func (d copyDir) serve(ctx context.Context, a *cli.App, freePorts bool, up func(openCopy)) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var failure error
	node := server.Copy{Data: d.path(copyData), SecretFile: d.path(copySecret), FreePorts: freePorts}
	err := server.DevCopy(ctx, a.Version, node, a.Stderr, func(url string) {
		c, err := d.connect(ctx, url)
		switch {
		case err == nil:
			up(c)
		case ctx.Err() == nil:
			failure = fmt.Errorf("connect to the copy: %w", err)
			stop()
		}
	})
	return errors.Join(failure, err)
}

// connect reads the status of the running copy. It first creates a token if the log requires one and the stored one is
// missing or revoked.
func (d copyDir) connect(ctx context.Context, url string) (openCopy, error) {
	stored, err := os.ReadFile(d.path(copyToken))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return openCopy{}, err
	}
	token := strings.TrimSpace(string(stored))
	status, err := readStatus(ctx, url, token)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeUnauthenticated {
		if token, err = d.createToken(ctx, url); err == nil {
			status, err = readStatus(ctx, url, token)
		}
	}
	return openCopy{url: url, token: token, paused: status.Held}, err
}

func readStatus(ctx context.Context, url, token string) (client.Cluster, error) {
	c, err := client.New(client.Config{Nodes: []string{url}, Fixed: true, Token: token})
	if err != nil {
		return client.Cluster{}, err
	}
	defer c.Close()
	return c.Cluster(ctx)
}

// createToken creates an admin token with the copy's own secret, and stores it.
func (d copyDir) createToken(ctx context.Context, url string) (string, error) {
	secret, err := wire.ReadSecret(d.path(copySecret))
	if err != nil {
		return "", err
	}
	operator, err := access.NewOperator(secret)
	if err != nil {
		return "", err
	}
	c, err := client.New(client.Config{Nodes: []string{url}, Fixed: true, TokenSource: func() (string, error) { return operator.Token(time.Now()), nil }})
	if err != nil {
		return "", err
	}
	defer c.Close()
	name := "dev-" + strings.ToLower(rand.Text()[:6]) // an interrupted run may have created a token without storing it
	created, err := c.CreateToken(ctx, client.Token{Name: name, Rights: event.Rights{Admin: true}})
	if err != nil {
		return "", err
	}
	return created.Secret, snapshot.ReplaceFile(eventlog.Disk, d.path(copyToken), []byte(created.Secret))
}

// firstSteps explains how to use the running copy. kept is the value of --data.
func (d copyDir) firstSteps(c openCopy, kept string) string {
	variables := "CAIRN_NODE=" + c.url
	browser := c.url + "/ui/"
	if c.token != "" {
		variables += ` CAIRN_TOKEN="$(cat ` + quoted(d.absolute(copyToken)) + `)"`
		browser = os.Args[0] + " ui"
	}
	work := "Consumer groups, webhooks, timers, workflows and expiry are paused until 'cairn resume'."
	if !c.paused {
		work = "No work is paused, because the source had none or 'cairn resume' was run on this copy."
	}
	fate := "deletes the copy. To keep a copy, add --data DIRECTORY"
	if kept != "" {
		fate = "keeps the copy. 'cairn dev --data " + quoted(kept) + "' opens it again"
	}
	return fmt.Sprintf(`
The copy is running. It has no connection to the original or its archive.
%s

In another terminal, select the copy first:

  export %s
  %s stream list

See it in a browser: %s

Ctrl-C stops the node and %s.
`, work, variables, words.Printable(os.Args[0]), browser, fate)
}
