package importer

import (
	"cmp"
	"context"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
)

// History goes to the end of its stream like any other event. If the stream already has live events, rows and decisions see the
// past last: an old ParcelDeposited reopens a parcel that has since been collected. Totals do not depend on the order, so an import only warns.

// maxUnexamined limits the streams that wait for overtakenCheck.examine.
const maxUnexamined = 1024

// overtakenCheck finds the streams in which new history follows a live event that is not from the file. It is not safe for concurrent use.
type overtakenCheck struct {
	// seen has these keys:
	//
	//	event, STREAM, ID  the file has that event, and the import has not appended it
	//	stream, STREAM     an earlier line has new history for that stream
	seen       counts
	unexamined []firstHistory
	lines      lineList // the first line of each such stream
}

// firstHistory is the first line with new history for a stream.
type firstHistory struct {
	line    int
	stream  string
	follows uint64 // the version before it; 0 in a dry run, for the stream's last event
}

// addExisting records a line whose event the log already has.
func (k *overtakenCheck) addExisting(e *event.Event) {
	if e.History {
		k.seen.set(keyOf("event", e.Stream, e.ID), 1)
	}
}

// addNew records a line that the import has appended as the given version, or that a dry run would append if version is 0.
func (k *overtakenCheck) addNew(line int, e *event.Event, version uint64) {
	isFirst := e.History && !isWorkflowSignal(e) && k.seen.add(keyOf("stream", e.Stream), 1) == 0
	if isFirst && version != 1 {
		k.unexamined = append(k.unexamined, firstHistory{line: line, stream: e.Stream, follows: max(version, 1) - 1})
	}
}

// examine reads the event before each stream's first new history.
func (k *overtakenCheck) examine(ctx context.Context, c *client.Client) error {
	firsts := k.unexamined
	k.unexamined = nil
	liveIDs := make([]string, len(firsts)) // the ID of that event if it is live
	err := concurrently(len(firsts), func(i int) error {
		page, err := c.ReadStream(ctx, firsts[i].stream, client.ReadOptions{From: firsts[i].follows, Descending: true, Limit: 1, Raw: true})
		if client.IsNotFound(err) || client.IsDeleted(err) || cli.IsForbidden(err) {
			return nil
		}
		if len(page.Events) > 0 && !page.Events[0].History && !page.Events[0].Erased {
			liveIDs[i] = page.Events[0].ID
		}
		return err
	})
	for i, first := range firsts {
		if liveIDs[i] != "" && k.seen.get(keyOf("event", first.stream, liveIDs[i])) == 0 {
			k.lines.add(first.line)
		}
	}
	return cmp.Or(err, k.seen.err)
}

func (k *overtakenCheck) warn(f *Options) {
	switch {
	case k.lines.n == 0:
	case f.DryRun:
		f.printf("warning: %s live events, which the history would follow, so rows and decisions would see the past last. "+
			"If their order matters, leave those streams out, or import into other ones. See these lines: %s",
			words.Plural(k.lines.n, "stream already has", "streams already have"), k.lines.names)
	default:
		f.printf("warning: %s live events, which the history now follows, so rows and decisions see the past last. "+
			"If their order matters, check the rows of those streams. See these lines: %s",
			words.Plural(k.lines.n, "stream already had", "streams already had"), k.lines.names)
	}
}

// examineOvertaken continues the check of a real import. A failure only warns, because it does not affect the appends.
func (im *importer) examineOvertaken(ctx context.Context) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if err := im.overtaken.examine(ctx, im.existing.c); err != nil && ctx.Err() == nil {
		im.bar.Printf("warning: cannot check whether the history follows live events: %s", explain(err))
	}
}
