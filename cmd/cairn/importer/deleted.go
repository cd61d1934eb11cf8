package importer

import (
	"context"
	"errors"
	"strings"

	"cairn/client"
	"cairn/event"
)

// wasDeleted reports whether a read by ID found a deleted event. Only the detail distinguishes it from an unused ID.
func wasDeleted(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && client.IsNotFound(err) && strings.HasSuffix(p.Detail, ": it was deleted")
}

func eachDeletion(ctx context.Context, c *client.Client, visit func(d event.DeletedStream, position uint64)) error {
	for e, err := range c.AllOfStream(ctx, event.StreamDeletions, client.ReadOptions{Raw: true}) {
		if err != nil {
			return err
		}
		if !event.IsDeletion(&e) {
			continue
		}
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			return err
		}
		for _, s := range body.Streams {
			visit(s, e.Position)
		}
	}
	return nil
}
