package removed

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"cairn/event"
	"cairn/internal/positions"
)

// randomCheckpoint deletes size events in each of count deletions, and releases some of them.
func randomCheckpoint(t *testing.T, count, size uint64) Checkpoint {
	rng, c := rand.New(rand.NewPCG(count, size)), Checkpoint{SkippedByProjections: map[uint64]*positions.Set{0: nil}}
	position := uint64(1)
	for range count {
		d := &Deletion{}
		for i := range size {
			position += 1 + rng.Uint64N(40)
			if d.events = append(d.events, position); i%50 == 0 {
				d.streamEnds, d.streams = append(d.streamEnds, position), append(d.streams, event.DeletedStream{Stream: fmt.Sprint(position)})
			}
		}
		d.position, position = position+1, position+2
		if c.Deletions = c.WithDecoded(d); rng.IntN(2) == 0 {
			c.SkippedByProjections[d.position] = c.Events()
			continue
		}
		data, err := json.Marshal(event.DeletionsReleased{Deletions: []uint64{d.position}})
		if err == nil {
			c.Deletions, err = c.ReplayPermit(&event.Event{Position: position, Data: data})
		}
		if err != nil {
			t.Fatal(err)
		}
		c.wipeablePayloads = c.wipeablePayloads.With(d.events)
	}
	return c
}

func TestCheckpoint_RoundTrip(t *testing.T) {
	for _, count := range []uint64{1, 2, 15, 30} {
		c, want := randomCheckpoint(t, count, 10_000), randomCheckpoint(t, count, 10_000)
		encode := c.Encoder("log")
		c.WithDecoded(&Deletion{position: c.newestPosition + 5, streams: []event.DeletedStream{{Stream: "later"}}}) // Apply continues meanwhile
		if !reflect.DeepEqual(DecodeCheckpoint(encode(), "log"), want) {
			t.Errorf("the checkpoint of %d deletions differs after decoding", count)
		}
		if count == 30 && want.RemembersSince(0) {
			t.Error("the test does not cover forgotten deletions")
		}
	}
}

func TestCheckpoint_Format(t *testing.T) {
	b := randomCheckpoint(t, 4, 3).Encoder("log")()
	if got, want := fmt.Sprintf("%.8x", sha256.Sum256(b)), "fb89493f4aede7b6"; got != want {
		t.Errorf("got digest %s, want %s: a changed format needs a new version", got, want)
	}
	if DecodeCheckpoint(b, "new").Deletions != nil {
		t.Error("another log accepted the checkpoint")
	}
	damaged := slices.Clone(b)
	for i := range b {
		damaged[i] ^= 1 << (i % 8)
		if DecodeCheckpoint(damaged, "log").Deletions != nil || DecodeCheckpoint(b[:i], "log").Deletions != nil {
			t.Fatalf("damage at byte %d was not detected", i)
		}
		damaged[i] = b[i]
	}
}

func TestCheckpoint_Copies(t *testing.T) {
	c := randomCheckpoint(t, 4, 3)
	c.Deletions = c.WithDecoded(&Deletion{position: 1002, events: []uint64{1001}, timerCopies: []uint64{1000}})
	if got := DecodeCheckpoint(c.Encoder("log")(), "log"); !got.IsDeletedTimerCopy(1000) || len(got.SkippedByProjections) != len(c.SkippedByProjections) {
		t.Errorf("got the copies %v and %d unseen sets, want [1000] and %d", got.timerCopies.Members(), len(got.SkippedByProjections), len(c.SkippedByProjections))
	}
}
