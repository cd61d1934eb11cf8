package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
)

// revokedToken is the output of 'cairn token revoke' for one token.
type revokedToken struct {
	Name    string         `json:"revoked"`
	Made    []client.Token `json:"made,omitzero"`    // tokens created by the revoked one; nil if the node cannot list them
	Command string         `json:"command,omitzero"` // command line that revokes the tokens in Made
}

func (a *app) tokenRevoke(ctx context.Context, c *client.Client, names []string) error {
	var tokens []client.Token
	if a.text() {
		tokens, _ = c.Tokens(ctx) // the list is needed only for the undo hint, so revoke even if it fails
	}
	// Continue after an error, so that one bad name does not leave the other tokens valid.
	var faults []error
	for i, name := range names {
		made, err := revokeAndList(ctx, c, name)
		if client.IsNotFound(err) {
			err = noToken(name)
		} else if err != nil && len(names) > 1 {
			err = fmt.Errorf("revoke %s: %w", name, err)
		}
		if err == nil {
			made = slices.DeleteFunc(made, func(t client.Token) bool { return slices.Contains(names[i+1:], t.Name) })
			err = a.printRevoked(revokedToken{Name: name, Made: made}, tokens)
		}
		faults = append(faults, err)
	}
	if len(faults) == 1 {
		return faults[0]
	}
	return errors.Join(faults...)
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
func (a *app) printRevoked(r revokedToken, before []client.Token) error {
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
			r.Command += " " + shellQuote(t.Name)
			fmt.Fprintf(&more, "  %s, made by %s: %s\n", printable(t.Name), printable(t.MadeBy), printable(mayText(&t)))
		}
		fmt.Fprintf(&more, "\nto revoke them, too:\n\n  %s\n", printable(r.Command))
	}
	return a.printDone(&r, "revoked %s\n%s", printable(r.Name), more.String())
}
