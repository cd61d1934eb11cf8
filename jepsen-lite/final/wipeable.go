package final

import (
	"context"
	"fmt"
	"math"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/workload"
)

// Wipeable describes the deleted data that a log has permitted to be wiped.
//
// Deletion has two steps. A deletion event hides the events at once, and a later wipe permit, which names the deletion by
// its position, allows the nodes to remove their data from the files.
type Wipeable struct {
	Last uint64            // position of the last wipe permit
	Gone map[string]string // by marker, the streams of workload.PassingCategory that must then be absent from all files
	// Pending is the number of deleted streams of workload.PassingCategory and of the decisions workload that have no permit yet.
	Pending int
}

// ReadWipeable computes Wipeable from log, up to position through.
func ReadWipeable(log []history.Event, through uint64) (released Wipeable, err error) {
	released.Gone = map[string]string{}
	deleted := map[uint64][]string{} // streams, by the position of their deletion
	for i := range log {
		e := event.Event{Position: log[i].Position, Stream: log[i].Stream, Type: log[i].Type, Data: log[i].Data}
		switch {
		case event.IsDeletion(&e):
			body, err := event.DecodeDeletion(&e)
			if err != nil {
				return released, err
			}
			for j := range body.Streams {
				stream := body.Streams[j].Stream
				if event.Category(stream) == workload.PassingCategory || history.IsLedger(stream) {
					deleted[e.Position] = append(deleted[e.Position], stream)
					released.Pending++
				}
			}
		case e.Stream == event.StreamDeletions && e.Type == event.TypeDeletionsReleased && e.Position <= through:
			body, err := event.DecodeRelease(&e)
			if err != nil {
				return released, err
			}
			released.Last = e.Position
			for _, deletion := range body.Deletions {
				for _, stream := range deleted[deletion] {
					released.Pending--
					if !history.IsLedger(stream) {
						released.Gone[workload.Text(stream)] = fmt.Sprintf("stream %s, deleted at position %d", stream, deletion)
					}
				}
			}
		}
	}
	return released, nil
}

// FetchWipeable computes Wipeable from a running cluster.
func FetchWipeable(ctx context.Context, c *client.Client) (Wipeable, error) {
	log, _, err := workload.ReadEvents(ctx, c, event.Filter{Stream: event.StreamDeletions}, client.ReadOptions{})
	if err != nil {
		return Wipeable{}, err
	}
	return ReadWipeable(log.Events, math.MaxUint64)
}
