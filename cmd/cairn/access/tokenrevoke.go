package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

// revokedToken is the output of 'cairn token revoke' for one token.
type revokedToken struct {
	Name    string         `json:"revoked"`
	Made    []client.Token `json:"made,omitzero"`    // tokens created by the revoked one; nil if the node cannot list them
	Command string         `json:"command,omitzero"` // command line that revokes the tokens in Made
}

func tokenRevoke(ctx context.Context, a *cli.App, c *client.Client, names []string) error {
	var tokens []client.Token
	if a.Text() {
		tokens, _ = c.Tokens(ctx) // the list is needed only for the undo hint, so revoke even if it fails
	}
	// Continue after an error, so that one bad name does not leave the other tokens valid.
	var errs []error
	for i, name := range names {
		created, err := revokeAndList(ctx, c, name)
		if client.IsNotFound(err) {
			err = noToken(name)
		} else if err != nil && len(names) > 1 {
			err = fmt.Errorf("revoke %s: %w", name, err)
		}
		if err == nil {
			created = slices.DeleteFunc(created, func(t client.Token) bool { return slices.Contains(names[i+1:], t.Name) })
			err = printRevoked(a, revokedToken{Name: name, Made: created}, tokens)
		}
		errs = append(errs, err)
	}
	if len(errs) == 1 {
		return errs[0]
	}
	return errors.Join(errs...)
}

// revokeAndList revokes a token and returns the tokens that it created. If the node is too old to list them, it only
// revokes.
func revokeAndList(ctx context.Context, c *client.Client, name string) ([]client.Token, error) {
	made, err := c.RevokeTokenAndList(ctx, name)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Code == client.CodeInvalidRequest {
		return nil, c.RevokeToken(ctx, name)
	}
	return made, err
}

// printRevoked confirms a revocation and prints follow-up commands. before is the token list from before the
// revocation.
func printRevoked(a *cli.App, r revokedToken, before []client.Token) error {
	var more strings.Builder
	for _, t := range slices.Backward(before) {
		if t.Name == r.Name {
			more.WriteString(undoRevokeToken(&t))
			break
		}
	}
	if r.Made == nil {
		more.WriteString("\nthis node is too old to list the tokens that the revoked token created\n")
	}
	if len(r.Made) > 0 {
		r.Command = "cairn token revoke"
		if slices.ContainsFunc(r.Made, func(t client.Token) bool { return strings.HasPrefix(t.Name, "-") }) {
			r.Command += " --"
		}
		more.WriteString("\nthese tokens were created through it and remain valid:\n\n")
		for _, t := range r.Made {
			r.Command += " " + words.ShellQuote(t.Name)
			fmt.Fprintf(&more, "  %s, made by %s: %s\n", words.Printable(t.Name), words.Printable(t.MadeBy), words.Printable(mayText(&t)))
		}
		fmt.Fprintf(&more, "\nto revoke them, too:\n\n  %s\n", words.Printable(r.Command))
	}
	return a.PrintDone(&r, "revoked %s\n%s", words.Printable(r.Name), more.String())
}

// undoRevokeToken returns instructions for creating a token with the permissions of a revoked one, or for readmitting a
// user.
func undoRevokeToken(t *client.Token) string {
	if t.User {
		return "the user can't sign in any more; to allow it again:\n\n  cairn token admit " + words.ShellQuote(t.Name) + "\n"
	}
	command := "cairn token create " + words.ShellQuote(t.Name) +
		words.Flag("read", t.Read...) + words.Flag("append", t.Append...) + words.Flag("projection", t.Projections...) +
		words.Flag("work", t.Work...) + words.Flag("delete", t.Delete...) + words.Flag("define", t.Define...) + words.Flag("claim", t.Claims...)
	for _, right := range []struct {
		flag string
		has  bool
	}{{"condition", t.Condition}, {"backup", t.Backup}, {"metrics", t.Metrics}, {"admin", t.Admin}} {
		if right.has {
			command += " --" + right.flag
		}
	}
	command += words.Flag("provider", t.Provider)
	if t.Rate > 0 {
		command += fmt.Sprintf(" --rate %d", t.Rate)
	}
	if t.Expires.After(time.Now()) {
		command += " --expires " + expiry(t)
	}
	return "revocation is permanent; to create a new token with the same permissions:\n\n  " + command + "\n"
}
