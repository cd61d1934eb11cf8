package index

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// sortable is a sort key: an index term's entry number and eight of its bytes as a big-endian integer.
type sortable struct {
	part   uint64
	number uint32
}

// sortPartBytes is the size of sortable.part.
const sortPartBytes = 8

// fewTerms is the largest group of terms that is sorted by comparing whole terms.
const fewTerms = 12

// sorted returns all terms in the order of their bytes.
func (t *termTable) sorted() []sortable {
	terms := make([]sortable, t.count)
	for i := range terms {
		terms[i].number = uint32(i)
	}
	t.sort(terms, make([]sortable, t.count), 0)
	return terms
}

// sort sorts terms whose first from bytes are equal. Terms are scattered in memory and often share prefixes, so it
// copies the next eight bytes of each into the slice, sorts by those, and recurses on ties. This follows Bentley and
// Sedgewick's multikey quicksort (1997), with eight-byte characters that are radix sorted.
func (t *termTable) sort(terms, scratch []sortable, from int) {
	for i := range terms {
		terms[i].part = partFrom(t.term(t.at(terms[i].number)), from)
	}
	sortParts(terms, scratch)
	for len(terms) > 0 {
		ties := 1
		for ties < len(terms) && terms[ties].part == terms[0].part {
			ties++
		}
		ended := terms[0].part&0xff == 0
		if ties <= fewTerms || ended { // ended is also true in the rare case that the term has a zero byte there
			slices.SortFunc(terms[:ties], func(a, b sortable) int {
				return bytes.Compare(t.term(t.at(a.number)), t.term(t.at(b.number)))
			})
		} else {
			t.sort(terms[:ties], scratch, from+sortPartBytes)
		}
		terms = terms[ties:]
	}
}

// manyTerms is the minimum number of terms for which sortParts uses a radix sort.
const manyTerms = 1 << 10

// sortParts sorts terms by their part field, using an LSD radix sort for large inputs. It skips bytes that are equal in
// all terms, which helps with names that differ only in a numeric suffix. scratch must be at least as long as terms.
func sortParts(terms, scratch []sortable) {
	if len(terms) < manyTerms {
		slices.SortFunc(terms, func(a, b sortable) int { return cmp.Compare(a.part, b.part) })
		return
	}

	var counts [sortPartBytes][256]uint32 // counts[b][v] is the number of terms whose byte b has the value v
	for i := range terms {
		for part, b := terms[i].part, 0; b < len(counts); part, b = part>>8, b+1 {
			counts[b][byte(part)]++
		}
	}

	from, to := terms, scratch[:len(terms)]
	for b := range counts {
		places := &counts[b]
		shift := 8 * b
		if places[byte(terms[0].part>>shift)] == uint32(len(terms)) {
			continue
		}

		// Turn each count into the index at which the terms with that byte value begin.
		next := uint32(0)
		for value, n := range places {
			places[value] = next
			next += n
		}
		for _, term := range from {
			place := &places[byte(term.part>>shift)]
			to[*place] = term
			*place++
		}
		from, to = to, from
	}
	if &from[0] != &terms[0] { // an odd number of passes leaves the result in scratch
		copy(terms, from)
	}
}

// partFrom returns eight bytes of a term, beginning at from, with zeros after its end.
func partFrom(term []byte, from int) uint64 {
	var b [sortPartBytes]byte
	if from < len(term) {
		copy(b[:], term[from:])
	}
	return binary.BigEndian.Uint64(b[:])
}
