package importer

import (
	"context"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// OtherIDPrefix is the prefix of the IDs that 'cairn export --new-ids' generates.
const OtherIDPrefix = "again-"

// unseenEvents counts, by stream, the file's events whose IDs were not found in the log. They are either new or deleted. A scan cannot
// distinguish the two, but '$deletions' shows which streams have deleted events.
type unseenEvents struct{ byStream map[string]int }

func (u *unseenEvents) add(e *event.Event) {
	if u.byStream == nil {
		u.byStream = make(map[string]int)
	}
	hasRoom := len(u.byStream) < maxKnownStreams || u.byStream[e.Stream] > 0
	if hasRoom && !strings.HasPrefix(e.ID, OtherIDPrefix) {
		u.byStream[e.Stream]++
	}
}

// warn reports how many unseen events the import may skip as deleted. It prints nothing if the token may not read '$deletions'.
func (u *unseenEvents) warn(ctx context.Context, c *client.Client, o *Options) {
	n, example, err := u.inDoubt(ctx, c)
	switch {
	case n > 0:
		o.printf("%s in streams with deleted events, such as %s. The import skips deleted events unless they have new ids, for example from 'cairn export --new-ids'",
			words.Plural(n, "of the new events is", "of the new events are"), words.Printable(example))
	case err != nil && !client.IsNotFound(err) && !cli.IsForbidden(err):
		o.printf("cannot determine whether some of the new events were deleted: %s", explain(err))
	}
}

// inDoubt returns the number of unseen events in streams with deletions, and one such stream.
func (u *unseenEvents) inDoubt(ctx context.Context, c *client.Client) (n int, example string, err error) {
	if len(u.byStream) == 0 {
		return 0, "", nil
	}
	err = eachDeletion(ctx, c, func(s event.DeletedStream) {
		if events := u.byStream[s.Stream]; events > 0 {
			n += events
			example = s.Stream
			delete(u.byStream, s.Stream)
		}
	})
	return n, example, err
}

func eachDeletion(ctx context.Context, c *client.Client, visit func(event.DeletedStream)) error {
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
			visit(s)
		}
	}
	return nil
}
