package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"cairn/client"
	"cairn/cmd/cairn/textfile"
)

// stdin wraps standard input so that a blocked Read returns when the command's context is cancelled. It consumes
// nothing before the first Read, because the input may be meant for another program.
type stdin struct {
	ctx  context.Context
	from io.Reader

	once sync.Once
	pipe *io.PipeReader
}

func (s *stdin) Read(b []byte) (int, error) {
	s.once.Do(func() {
		out, in := io.Pipe()
		s.pipe = out
		go func() { // after cancellation, exits when its pending read returns or the process exits
			_, err := io.Copy(in, s.from)
			in.CloseWithError(err)
		}()
		context.AfterFunc(s.ctx, func() { _ = in.CloseWithError(context.Cause(s.ctx)) })
	})
	return s.pipe.Read(b)
}

// nameOfFile returns the name to use for a file in messages.
func nameOfFile(name string) string {
	if name == "-" {
		return "stdin"
	}
	return name
}

// readFile reads a text file; "-" is stdin.
func (a *app) readFile(name string) ([]byte, error) {
	from := a.stdin
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		from = f
	}
	b, err := io.ReadAll(textfile.ToUTF8(from))
	if err != nil {
		return nil, err
	}
	if err := checkUTF8(b); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

// syntaxFault returns a readable description of a JSON syntax error.
func syntaxFault(err *jsontext.SyntacticError) error { return textfile.SyntaxFault(err) }

func checkUTF8(text []byte) error {
	if utf8.Valid(text) {
		return nil
	}
	return errors.New("it is not UTF-8; if a spreadsheet or a legacy application wrote it, convert it first: iconv -f WINDOWS-1252 -t UTF-8")
}

// confirm asks the user whether to continue.
// where names the cluster or the directory that would change.
func (a *app) confirm(where, question string) error {
	if !isTerminal(a.stdin) {
		return errors.New("nothing was changed: confirmation requires a terminal; use --yes to continue")
	}
	fmt.Fprintf(a.stderr, "On %s: %s [yes/no] ", where, question)
	answer, err := bufio.NewReader(a.stdin).ReadString('\n')
	if errors.Is(err, io.EOF) { // the user pressed Ctrl-D
		err = nil
	}
	if strings.TrimSpace(answer) != "yes" {
		return errors.Join(errors.New("nothing was changed"), err)
	}
	return nil
}

// removalFlags are the flags shared by commands that permanently remove data.
type removalFlags struct{ dryRun, yes bool }

// agreeTo fetches and prints a removal plan and asks for confirmation. agreed is false if the user declines or
// --dry-run is set. show prints the plan and reports whether there is anything to remove.
func agreeTo[P any](ctx context.Context, a *app, f removalFlags, question string, get func(context.Context, *client.Client) (P, error), show func(io.Writer, *P) bool) (plan P, agreed bool, err error) {
	err = a.toRemove(ctx, func(ctx context.Context, c *client.Client) (err error) {
		plan, err = get(ctx, c)
		return err
	})
	switch {
	case err != nil:
	case f.dryRun && !a.text():
		err = a.printJSON(plan)
	case f.dryRun:
		fmt.Fprintf(a.stdout, "On %s:\n", a.chosen.label())
		show(a.stdout, &plan)
	default:
		fmt.Fprintf(a.stderr, "On %s:\n", a.chosen.label())
		if show(a.stderr, &plan) && !f.yes {
			err = a.confirm(a.chosen.label(), question)
		}
	}
	return plan, err == nil && !f.dryRun, err
}
