package events

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"cairn/client"
	"cairn/cmd/cairn/cli"
)

// permanentRefusals lists the problem codes that a retry cannot fix, because they result from the append's content or
// the token's permissions.
var permanentRefusals = []string{client.CodeInvalidRequest, client.CodeInvalidEvent, client.CodeTooLarge, client.CodeForbidden, client.CodeIDReused,
	client.CodeGuardFailed, client.CodeFoldFailed, client.CodeSchemaUnknown, client.CodeSchemaViolation}

// isPermanent reports whether err means that a handler's result can never be appended. Errors other than
// *client.Problem come from reading the result.
func isPermanent(err error) bool {
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return !client.IsUnknown(err) && slices.Contains(permanentRefusals, p.Code)
	}
	contextEnded := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	return !client.IsUnavailable(err) && !contextEnded && !errors.As(err, new(*fs.PathError))
}

// parkRefused parks the delivered event if its result can never be appended, to avoid pointless retries of the handler.
// It always returns err.
func parkRefused(ctx context.Context, a *cli.App, c *client.Client, d *client.Delivery, err error) error {
	if d == nil || !isPermanent(err) {
		return err
	}
	if settleErr := c.Settle(ctx, d, client.Park(cli.LastLine(err))); settleErr == nil {
		fmt.Fprintf(a.Stderr, "cairn: the event at position %d is parked, because this result can never be appended\n", d.Event.Position)
	}
	return err
}
