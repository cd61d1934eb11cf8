package main

import (
	"context"
	"strings"

	"cairn/client"
	"cairn/event"
)

// unseenEvents counts, by stream, the events of a file that have ids and that reads of the log don't find. They are new, or they
// were deleted. No read tells which, but '$deletions' tells in which streams that is in doubt.
type unseenEvents struct{ byStream map[string]int }

func (u *unseenEvents) add(e *event.Event) {
	if u.byStream == nil {
		u.byStream = make(map[string]int)
	}
	hasRoom := len(u.byStream) < maxKnownStreams || u.byStream[e.Stream] > 0
	if hasRoom && !strings.HasPrefix(e.ID, otherIDPrefix) {
		u.byStream[e.Stream]++
	}
}

// warn says how many of them an import may skip. It says nothing to a token that may not read '$deletions'.
func (u *unseenEvents) warn(ctx context.Context, c *client.Client, say func(format string, args ...any)) {
	n, example, err := u.inDoubt(ctx, c)
	switch {
	case n > 0:
		say("%s in streams with deleted events, such as %s. The import skips those that are deleted events, unless they get other ids, as by 'cairn export --new-ids'",
			plural(n, "of the new events is", "of the new events are"), printable(example))
	case err != nil && !client.IsNotFound(err) && !isForbidden(err):
		say("whether some of the new events were deleted is not known: %s", oneLine(explain(err)))
	}
}

// inDoubt returns how many of them are in streams with deleted events, and one of these streams.
func (u *unseenEvents) inDoubt(ctx context.Context, c *client.Client) (n int, example string, err error) {
	if len(u.byStream) == 0 {
		return 0, "", nil
	}
	for e, err := range c.AllOfStream(ctx, event.StreamDeletions, client.ReadOptions{Raw: true}) {
		if err != nil {
			return n, example, err
		}
		if !event.IsDeletion(&e) {
			continue
		}
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			return n, example, err
		}
		for _, s := range body.Streams {
			if events := u.byStream[s.Stream]; events > 0 {
				n, example = n+events, s.Stream
				delete(u.byStream, s.Stream)
			}
		}
	}
	return n, example, nil
}
