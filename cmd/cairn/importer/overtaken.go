package importer

import (
	"context"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

// History goes to the end of its stream like any other event. If the stream already has live events, rows and decisions see the
// past last: an old ParcelDeposited reopens a parcel that has since been collected. Totals do not depend on the order, so a dry run only warns.

// noteOvertaken records the streams in which a batch's history would follow a live event that is not from the file.
func (t *dryRun) noteOvertaken(ctx context.Context, batch []*comparedEvent) error {
	var firsts []*comparedEvent // the first new history of each stream
	for _, r := range batch {
		e := &r.event
		mayFollow := r.isNew && e.History && !t.comparison.emptyStreams[e.Stream] && !isWorkflowSignal(e)
		if mayFollow && t.seen.add(keyOf("stream", e.Stream), 1) == 0 {
			firsts = append(firsts, r)
		}
	}

	liveIDs := make([]string, len(firsts)) // the ID of each stream's last event if that is live
	err := concurrently(len(firsts), func(i int) error {
		page, err := t.c.ReadStream(ctx, firsts[i].event.Stream, client.ReadOptions{Descending: true, Limit: 1, Raw: true})
		if client.IsNotFound(err) || cli.IsForbidden(err) {
			return nil
		}
		if len(page.Events) > 0 && !page.Events[0].History && !page.Events[0].Erased {
			liveIDs[i] = page.Events[0].ID
		}
		return err
	})
	for i, r := range firsts {
		if liveIDs[i] != "" && !t.hasLine(r.event.Stream, liveIDs[i]) {
			t.overtaken.add(r.line)
		}
	}
	return err
}

func (t *dryRun) warnOfOvertaken() {
	if t.overtaken.n > 0 {
		t.flags.printf("warning: %s live events, which the history would follow, so rows and decisions would see the past last. "+
			"If their order matters, leave those streams out, or import into other ones. See these lines: %s",
			words.Plural(t.overtaken.n, "stream already has", "streams already have"), t.overtaken.names)
	}
}
