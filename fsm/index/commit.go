package index

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sort"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
)

// Commit atomically persists the savepoint and the frozen overlay (the in-memory changes set aside by Freeze).
// sp.Position must be the frozen overlay's last position, or the previous savepoint's position if nothing is frozen.
// When Commit returns nil, everything is fsynced, and only open views still reference the overlay. After a storage
// failure, Options.OnError has been called and every Commit fails.
func (x *Index) Commit(sp Savepoint) error {
	if err := x.commit(&sp); err != nil {
		return fmt.Errorf("commit savepoint %d: %w", sp.Position, err)
	}
	return nil
}

func (x *Index) commit(sp *Savepoint) error {
	x.mu.RLock()
	committed := x.committed
	frozen := x.frozen
	closed := x.closed
	x.mu.RUnlock()
	if closed {
		return ErrClosed
	}
	if err := x.store.failed(); err != nil {
		return err
	}

	through := committed.base
	if frozen != nil {
		through = frozen.through()
	}
	if sp.Position != through {
		return fmt.Errorf("the events to commit end at %d", through)
	}

	if err := x.write(committed, frozen, sp); err != nil {
		return err
	}
	next, err := x.store.newCommitted(sp.Position)
	if err != nil {
		return err
	}
	x.mu.Lock()
	x.committed = next
	x.frozen = nil
	x.mu.Unlock()
	x.counts.commits.Add(1)
	if err := committed.release(); err != nil {
		x.store.fail(err)
		return err
	}
	return nil
}

// write writes the frozen overlay and the savepoint to sstables and ingests them into Pebble.
func (x *Index) write(committed *committed, frozen *overlay, sp *Savepoint) error {
	x.writes()
	if err := x.store.awaitCompaction(); err != nil {
		return err
	}
	c := committer{index: x, committed: committed, out: output{store: &x.store}}
	if err := c.fill(frozen, sp); err != nil {
		return errors.Join(err, c.out.close())
	}
	err := c.out.ingest()
	x.counts.commitBytes.Add(c.out.bytes)
	return err
}

// committer converts an in-memory overlay to sstables.
type committer struct {
	index     *Index
	committed *committed
	out       output
	blocks    []Pair
	heads     *pebble.Iterator

	batch           [batchSize]posted // this and the following fields are scratch buffers
	texts           []byte            // backing storage for the index terms in batch
	postings, block []uint64
	key, value      []byte
}

// posted is a copy of a termTable entry, together with its index term and its postings after the first.
type posted struct {
	entry
	term []byte
	rest []uint32 // postings after the first; aliases the termTable's slice
}

// batchSize is the number of entries that are copied before being written. A commit yields the CPU between batches,
// because appends are more latency-sensitive than commits.
const batchSize = 64

// fill writes all records, in key order within each sstable. Projection rows get their own sstables: WriteRows may have
// left rows in the memtable, and an ingested sstable that overlaps them must wait for a flush, which the other sstables
// should avoid.
func (c *committer) fill(o *overlay, sp *Savepoint) error {
	if o == nil {
		return c.savepoint(sp)
	}
	ids := o.ids.sorted()
	// The rows and the savepoint sort between the two kinds of ID keys (format.go), so the IDs are written in two runs.
	firstUUID := sort.Search(len(ids), func(i int) bool { return o.ids.term(o.ids.at(ids[i].number))[0] >= prefixUUID })
	for _, write := range []func() error{
		func() error { return c.terms(o) },
		func() error { return c.ids(o, ids[:firstUUID]) },
		c.out.end,
		func() error { return c.rows(o) },
		c.out.end,
		func() error { return c.savepoint(sp) },
		func() error { return c.ids(o, ids[firstUUID:]) },
		func() error { return c.extra(o) },
		c.out.end,
		c.writeBlocks,
	} {
		if err := write(); err != nil {
			return err
		}
	}
	c.index.counts.terms.Add(uint64(o.terms.count))
	return nil
}

// terms writes the overlay's index terms in key order, so their existing head records are also read in key order.
func (c *committer) terms(o *overlay) (err error) {
	c.heads, err = snapshotOf(c.committed).NewIter(&pebble.IterOptions{UseL6Filters: true})
	if err != nil {
		return fmt.Errorf("read heads: %w", err)
	}
	defer func() { err = errors.Join(err, c.heads.Close()) }()
	return c.each(&o.terms, o.terms.sorted(), func(p *posted) error {
		if err := c.term(o.base, p); err != nil {
			return fmt.Errorf("term %q: %w", p.term, err)
		}
		return nil
	})
}

// each calls write for each entry in sorted order. Entries are scattered in memory, so it copies them in batches to
// overlap CPU cache misses.
func (c *committer) each(t *termTable, sorted []sortable, write func(p *posted) error) error {
	for group := range slices.Chunk(sorted, batchSize) {
		runtime.Gosched()
		for i, s := range group {
			c.batch[i].entry = *t.at(s.number)
		}
		c.texts = c.texts[:0]
		for i := range group {
			c.texts = append(c.texts, t.term(&c.batch[i].entry)...)
			c.batch[i].rest = t.others(&c.batch[i].entry)
		}
		texts := c.texts
		for i := range group {
			p := &c.batch[i]
			p.term = texts[:p.textSize]
			texts = texts[p.textSize:]
			if err := write(p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *committer) ids(o *overlay, sorted []sortable) error {
	return c.each(&o.ids, sorted, func(p *posted) error {
		c.value = appendID(c.value[:0], o.base+uint64(p.first))
		return c.out.set(p.term, c.value)
	})
}

func (c *committer) rows(o *overlay) error {
	var tableEnd []byte
	for _, key := range sortedKeys(o.rows) {
		c.key = append(append(c.key[:0], prefixRow), key...)
		if bytes.Compare(c.key, tableEnd) >= 0 {
			if err := c.out.end(); err != nil {
				return err
			}
			tableEnd = c.index.store.tableEnd(c.key)
		}
		value := o.rows[key].value
		write := func() error { return c.out.set(c.key, value) }
		if value == nil {
			write = func() error { return c.out.delete(c.key) }
		}
		if err := write(); err != nil {
			return err
		}
	}
	return nil
}

func (c *committer) savepoint(sp *Savepoint) error {
	c.value = sp.encode(c.value[:0])
	return c.out.set([]byte{prefixSavepoint}, c.value)
}

func (c *committer) extra(o *overlay) error {
	for _, key := range sortedKeys(o.extra) {
		c.key = extraKey(c.key[:0], []byte(key))
		if err := c.out.set(c.key, o.extra[key]); err != nil {
			return err
		}
	}
	return nil
}

// writeBlocks writes the posting blocks that spill buffered while the index terms were written.
func (c *committer) writeBlocks() error {
	slices.SortFunc(c.blocks, func(a, b Pair) int { return bytes.Compare(a.Key, b.Key) })
	for _, b := range c.blocks {
		if err := c.out.set(b.Key, b.Value); err != nil {
			return err
		}
	}
	return nil
}

func sortedKeys[V any](m map[string]V) []string {
	keys := slices.AppendSeq(make([]string, 0, len(m)), maps.Keys(m))
	slices.Sort(keys)
	return keys
}

// term adds an index term's new postings to its head record. If possible it writes a blind MERGE. Otherwise it reads
// the head, appends to its inline postings (the tail), and spills an overlong tail to posting blocks.
func (c *committer) term(base uint64, ent *posted) error {
	if c.unread(base, ent) {
		c.postings = appendPostings(c.postings[:0], base, ent)
		return c.merge(ent)
	}

	isStream := kind(ent.term[0]) == kindStream
	var h head
	if !isStream || ent.base > 0 { // a stream created in this overlay has no head record in Pebble yet
		var err error
		h, err = c.readHead(ent.term)
		if err != nil {
			return err
		}
	}
	if isStream && h.count != ent.base {
		return &CorruptError{Key: headKey(nil, ent.term), Reason: "the stream has " +
			strconv.FormatUint(h.count, 10) + " events, and the next one is version " + strconv.FormatUint(ent.base+1, 10)}
	}
	c.postings = appendPostings(append(c.postings[:0], h.tail...), base, ent)
	if h.count == 0 {
		h.first = c.postings[0]
	}
	h.count += 1 + uint64(len(ent.rest))
	h.tail = c.postings
	for uint64(len(h.tail)) >= c.index.limits.spill { // repeats only if the previous spill filled its block
		if err := c.spill(&h, ent.term); err != nil {
			return err
		}
	}
	c.key = headKey(c.key[:0], ent.term)
	c.value = h.encode(c.value[:0])
	return c.out.set(c.key, c.value)
}

func appendPostings(dst []uint64, base uint64, ent *posted) []uint64 {
	dst = append(dst, base+uint64(ent.first))
	for _, off := range ent.rest {
		dst = append(dst, base+uint64(off))
	}
	return dst
}

func (c *committer) readHead(term []byte) (head, error) {
	c.key = headKey(c.key[:0], term)
	if !c.heads.SeekPrefixGE(c.key) {
		return head{}, c.heads.Error()
	}
	value, err := c.heads.ValueAndErr()
	if err != nil {
		return head{}, err
	}
	c.index.counts.reads.Add(1)
	return decodeHead(c.key, value, c.block)
}

// spill moves the oldest inline postings of h to the term's last posting block, or to a new block if that one is full.
func (c *committer) spill(h *head, term []byte) error {
	capacity := c.index.limits.block
	extendsLast := h.block.count > 0 && h.block.count < capacity
	block := c.block[:0]
	if extendsLast {
		c.key = blockKey(c.key[:0], term, h.block.first)
		value, ok, err := c.committed.get(c.key, nil)
		if err != nil {
			return err
		}
		if !ok {
			return &CorruptError{Key: slices.Clone(c.key), Reason: "the last block is missing"}
		}
		var stored blockHead
		stored, block, err = decodeBlock(c.key, value, block)
		if err != nil {
			return err
		}
		if stored != h.block {
			return &CorruptError{Key: slices.Clone(c.key), Reason: "the last block does not match the head record"}
		}
		c.index.counts.merged.Add(1)
	} else {
		h.block = blockHead{ordinal: h.block.ordinal + h.block.count, first: h.tail[0]}
		c.key = blockKey(c.key[:0], term, h.block.first)
	}

	n := min(uint64(len(h.tail)), capacity-uint64(len(block)))
	block = append(block, h.tail[:n]...)
	h.tail = h.tail[n:]
	h.block.count = uint64(len(block))
	h.block.last = block[len(block)-1]
	c.block = block
	c.index.counts.blocks.Add(1)
	c.blocks = append(c.blocks, Pair{bytes.Clone(c.key), appendBlock(nil, h.block.ordinal, block)})
	return nil
}

// Checkpoint writes a Pebble checkpoint as of the last Commit to dir, which must not exist. The sstables are
// hard-linked. The checkpoint reflects all WriteRows and DropRows calls that have returned, and possibly later ones. It
// is fsynced when Checkpoint returns nil. Checkpoint must not run concurrently with Commit.
func (x *Index) Checkpoint(dir string) error {
	if x.isClosed() {
		return ErrClosed
	}
	err := x.store.failed()
	if err == nil {
		err = x.store.checkpoint(dir)
	}
	if err != nil {
		return fmt.Errorf("checkpoint index to %s: %w", dir, err)
	}
	return nil
}
