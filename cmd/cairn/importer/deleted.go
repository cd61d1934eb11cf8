package importer

import (
	"context"
	"strings"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// OtherIDPrefix begins the ids that 'cairn export --new-ids' makes.
const OtherIDPrefix = "again-"

// unseenEvents counts, by stream, the events of a file that have ids and that reads of the log don't find. They are new, or they
// were deleted. A scan does not tell which, but '$deletions' tells in which streams that is in doubt.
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

// warn says how many of them an import may skip. It says nothing to a token that may not read '$deletions'.
func (u *unseenEvents) warn(ctx context.Context, c *client.Client, o *Options) {
	n, example, err := u.inDoubt(ctx, c)
	switch {
	case n > 0:
		o.printf("%s in streams with deleted events, such as %s. The import skips those that are deleted events, unless they get other ids, as by 'cairn export --new-ids'",
			words.Plural(n, "of the new events is", "of the new events are"), words.Printable(example))
	case err != nil && !client.IsNotFound(err) && !cli.IsForbidden(err):
		o.printf("whether some of the new events were deleted is not known: %s", explain(err))
	}
}

// inDoubt returns how many of them are in streams with deleted events, and one of these streams.
func (u *unseenEvents) inDoubt(ctx context.Context, c *client.Client) (n int, example string, err error) {
	if len(u.byStream) == 0 {
		return 0, "", nil
	}
	err = eachDeletion(ctx, c, func(s event.DeletedStream) {
		if events := u.byStream[s.Stream]; events > 0 {
			n, example = n+events, s.Stream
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
