package projections

import (
	"context"
	"errors"

	"cairn/client"
	"cairn/cmd/cairn/release"
	"cairn/event"
	"cairn/fsm/projection/schema"
)

// strictSchemas returns the registered schemas under the rules of event.ClusterVersionReleases or later. A registry
// excuses events that miss the upcasts of earlier versions, because stored rows depend on that, but a check must not.
func strictSchemas(ctx context.Context, c *client.Client) (*schema.Registry, error) {
	strict := schema.Empty()
	events := c.AllOfStream(ctx, event.StreamTypes, client.ReadOptions{Raw: true})
	err := release.EachSchema(release.WithoutAbandoned(events), func(s *event.SchemaRegistered) (err error) {
		strict, err = withStrict(strict, s)
		return err
	})
	if client.IsNotFound(err) { // no type has a schema yet
		err = nil
	}
	return strict, err
}

func withStrict(strict *schema.Registry, s *event.SchemaRegistered) (*schema.Registry, error) {
	r, err := schema.Restored(s)
	if err != nil || s.Number <= strict.Newest(s.Type) {
		return strict, err
	}
	r.Version = max(r.Version, event.ClusterVersionReleases)
	return strict.Restore(r)
}

// checkStored returns an error if readers of the latest version cannot rely on e. Valid data is not enough, because an
// amount that misses its upcast is still a number.
func checkStored(types, strict *schema.Registry, e *event.Event) error {
	err := types.Check(e)
	if err != nil || e.Schema > 0 || event.IsSystem(e.Stream) {
		return err
	}
	read := *e
	err = types.Upcast(&read, 0)
	if err != nil || read.Schema > 0 {
		return err
	}
	for _, registry := range []*schema.Registry{types, strict} { // only types has the candidate schema
		if !registry.Converts(&read) && registry.Misreads(&read) {
			return errors.New(`is older than schema 1 and misses an upcast that would change it: give a new version a "from" upcast for version 0`)
		}
	}
	return nil
}
