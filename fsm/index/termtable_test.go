package index

import "testing"

// A term whose hash is 0 must work, although 0 also marks a free slot.
func TestTermTable_HashOfZero(t *testing.T) {
	table := newTermTable()
	postings := []posting{{tag: 0}, {tag: 1}}
	table.prefetch(postings)
	for _, term := range []string{"a", "b"} {
		table.post([]byte(term), 0, 7)
	}
	table.prefetch(postings)
	for number, term := range []string{"a", "b"} {
		if ent, _ := table.lookup([]byte(term), 0); ent != table.at(uint32(number)) {
			t.Errorf("term %s: %+v", term, ent)
		}
	}
	if ent, _ := table.lookup([]byte("c"), 0); ent != nil {
		t.Errorf("a term that is not there: %+v", ent)
	}
}
