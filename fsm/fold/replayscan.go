package fold

import (
	"encoding/binary"
	"hash/maphash"
	"slices"
	"time"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/internal/extsort"
	"cairn/internal/parallel"
)

// An item is something that happens to a row. Its key is that of the row, its sequence number is the position, and its value
// begins with one of these kinds. Numbers are uvarints.
const (
	itemPacked   = iota // SizeOf the event, packed input
	itemDecoded         // SizeOf the event, index in window.decoded, index of the part
	itemFailure         // reason; the key is empty if it could not be computed
	itemDeletion        // the row's stream was deleted
)

// scanner is one worker of the first stage of a window.
type scanner struct {
	*window
	pacer
	out        *extsort.Writer
	seed       maphash.Seed
	router     projection.Router
	itemCounts []uint64 // by section
	key, item  []byte   // scratch space
}

// scan fills w.items.
func (w *window) scan() error {
	seed := maphash.MakeSeed()
	size := w.limits.ChunkPositions
	chunks := int((w.through.Load() - w.from + size - 1) / size)
	w.sectionItems = make([]uint64, len(w.Targets)*w.limits.Workers)
	scanners := make([]*scanner, min(chunks, w.limits.Workers))
	for i := range scanners {
		scanners[i] = &scanner{window: w, pacer: w.newPacer(), out: w.items.NewWriter(), seed: seed, itemCounts: make([]uint64, len(w.sectionItems))}
	}
	err := parallel.Each(chunks, len(scanners), func(worker, chunk int) error {
		after := w.from + uint64(chunk)*size
		through := min(after+size, w.through.Load())
		if after >= through {
			return nil
		}
		if err := scanners[worker].scanChunk(after, through); err != nil {
			return err
		}
		w.scannedPositions.Add(through - after)
		w.reportProgress()
		return nil
	})
	if err != nil {
		return err
	}
	for _, s := range scanners {
		for section, count := range s.itemCounts {
			w.sectionItems[section] += count
			w.scannedItems.Add(count)
		}
	}
	return parallel.Each(len(scanners), len(scanners), func(_, i int) error { return scanners[i].out.Flush() })
}

// scanChunk adds the items for the position range (after, through], in log order.
func (s *scanner) scanChunk(after, through uint64) error {
	chunk, err := s.Open(after, through)
	if err != nil {
		return err
	}
	defer chunk.Close()
	firstDeletion, endsRows := chunk.Deletions.Next(after + 1)
	endsRows = endsRows && firstDeletion <= through && slices.ContainsFunc(s.Targets, func(t Target) bool { return t.ByStream() })
	addDeletions := func(upTo uint64) error {
		if !endsRows {
			return nil
		}
		return chunk.EachDeletion(chunk.Log, after, min(upTo, s.through.Load()), s.addDeletion)
	}

	for after < min(through, s.through.Load()) && chunk.Events.Next() {
		e := chunk.Events.Event()
		if err := s.step(); err != nil {
			return err
		}
		if err := addDeletions(e.Position); err != nil {
			return err
		}
		after = e.Position
		for target := range s.Targets {
			if err := s.addEvent(chunk, target, e); err != nil {
				return err
			}
		}
		s.endIfFull(e)
	}
	if err := chunk.Events.Err(); err != nil {
		return err
	}
	return addDeletions(through)
}

// endIfFull ends a window that has reached a limit as soon after e as possible. The worker with the earliest chunk decides.
func (s *scanner) endIfFull(e *event.Event) {
	w := s.window
	hasSpace := w.items.Size() < w.limits.WindowBytes && w.decodedBytes.Load() < w.limits.MemoryBytes
	hasTime := s.steps%clockEvery != 0 || time.Since(w.begun) < w.limits.WindowTime
	if hasSpace && hasTime && e.Position-w.from < w.maxPositions {
		return
	}
	var end uint64
	for _, t := range w.Targets {
		end = max(end, BatchEnd(t.Generation, e))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.through.Store(min(end, w.through.Load()))
}

func (s *scanner) addDeletion(e *event.Event, body *event.StreamsDeleted) (more bool, err error) {
	for target, t := range s.Targets {
		if !t.ByStream() || e.Position <= t.Folded {
			continue
		}
		for _, stream := range EndedStreams(t.Generation, body) {
			if err := s.add(target, stream, e.Position, []byte{itemDeletion}); err != nil {
				return false, err
			}
		}
	}
	s.endIfFull(e)
	return e.Position < s.through.Load(), s.step()
}

// addEvent adds the items of a stored event for one target. It corresponds to Append.FoldAccepted.
func (s *scanner) addEvent(chunk *Chunk, target int, stored *event.Event) error {
	t := &s.Targets[target]
	g := t.Generation
	if stored.Position <= t.Folded || g.ByStream() && !t.wants(stored.Stream) {
		return nil
	}
	e, err := chunk.Resolve(g, stored)
	if err != nil {
		return err
	}
	if e == nil {
		needsAllEvents := t.Table != nil && !t.Table.isBuild
		if needsAllEvents && g.ByStream() && chunk.Includes(g, stored) && !ChangesNoRow(g, stored.Type) {
			return s.addFailure(target, stored, errNoPayload, stored.Stream)
		}
		return nil
	}

	upcast, err := s.Catalog.Upcast(g, e)
	if err != nil {
		return s.addFailure(target, e, err, s.Catalog.Stranded(g, e)...)
	}
	if keyErr := s.router.Route(g, upcast); keyErr != nil {
		if err := s.addFailure(target, e, keyErr, g.FailureKey(e)); err != nil {
			return err
		}
	}
	if len(s.router.Keys) == 0 {
		return nil
	}
	return s.addRouted(target, e)
}

func (s *scanner) addRouted(target int, e *event.Event) error {
	s.item = binary.AppendUvarint(append(s.item[:0], itemPacked), SizeOf(e))
	decoded := s.router.Pack(s.Targets[target].Projection)
	if decoded != nil {
		s.item[0] = itemDecoded
		s.item = binary.AppendUvarint(s.item, s.keep(decoded))
	}
	header := len(s.item)
	for i, key := range s.router.Keys {
		if decoded != nil {
			s.item = binary.AppendUvarint(s.item[:header], uint64(i))
		} else {
			s.item = s.router.AppendPacked(s.item[:header], i)
		}
		if err := s.add(target, key, e.Position, s.item); err != nil {
			return err
		}
	}
	return nil
}

// keep adds d to w.decoded, and returns its index.
func (w *window) keep(d *projection.Decoded) uint64 {
	w.decodedBytes.Add(int64(d.Size))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.decoded = append(w.decoded, d)
	return uint64(len(w.decoded) - 1)
}

func (s *scanner) addFailure(target int, e *event.Event, cause error, keys ...string) error {
	s.item = append(append(s.item[:0], itemFailure), cause.Error()...)
	for _, key := range keys {
		if table := s.Targets[target].Table; key == "" && table != nil && table.isBuild {
			table.addUnkeyed(e.Position, cause)
		}
		if err := s.add(target, key, e.Position, s.item); err != nil {
			return err
		}
	}
	return nil
}

func (s *scanner) add(target int, key string, position uint64, item []byte) error {
	if !s.Targets[target].wants(key) {
		return nil
	}
	s.key = append(s.key[:0], key...)
	worker := uint32(maphash.String(s.seed, key)) % uint32(s.limits.Workers)
	section := target*s.limits.Workers + int(worker)
	s.itemCounts[section]++
	return s.out.Add(section, s.key, position, item)
}
