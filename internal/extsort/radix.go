package extsort

import (
	"encoding/binary"
	"slices"
)

// A buffer is sorted by seven bytes of its keys at a time, which are copied next to the references. Keys often share a long
// prefix, and comparing them would read each record many times.
const (
	wordBytes = 7
	// fewRefs is the number of records below which insertion sort is faster than radix sort.
	fewRefs = 40
)

// wordAt returns wordBytes bytes of a key, padded with zeros. The lowest byte is their number, or wordBytes+1 if more follow.
func wordAt(key []byte, depth int) uint64 {
	rest := key[depth:]
	if len(rest) > wordBytes {
		return binary.BigEndian.Uint64(rest)&^0xff | (wordBytes + 1)
	}
	word := uint64(len(rest))
	for i, b := range rest {
		word |= uint64(b) << (56 - 8*i)
	}
	return word
}

// sort is a stable sort of records whose keys are equal in their first depth bytes.
func (w *Writer) sort(refs []ref, depth int) {
	var differing uint64 // the bits in which any two words differ
	isSorted := true
	for i := range refs {
		refs[i].word = wordAt(w.key(refs[i]), depth)
		differing |= refs[i].word ^ refs[0].word
		isSorted = isSorted && (i == 0 || refs[i-1].word <= refs[i].word)
	}
	switch {
	case isSorted:
	case len(refs) < fewRefs:
		insertionSort(refs)
	default:
		w.spare = slices.Grow(w.spare[:0], len(refs))
		radixSort(refs, w.spare[:len(refs)], differing)
	}

	for len(refs) > 0 {
		equal := 1
		for equal < len(refs) && refs[equal].word == refs[0].word {
			equal++
		}
		if equal > 1 && byte(refs[0].word) > wordBytes {
			w.sort(refs[:equal], depth+wordBytes)
		}
		refs = refs[equal:]
	}
}

func insertionSort(refs []ref) {
	for i := range refs {
		for j := i; j > 0 && refs[j].word < refs[j-1].word; j-- {
			refs[j], refs[j-1] = refs[j-1], refs[j]
		}
	}
}

// radixSort sorts by the bytes of the words that have a differing bit, beginning with the least significant one.
func radixSort(refs, spare []ref, differing uint64) {
	from, to := refs, spare
	for shift := uint(0); shift < 64; shift += 8 {
		if byte(differing>>shift) == 0 {
			continue
		}
		var places [256]uint32
		for _, r := range from {
			places[byte(r.word>>shift)]++
		}
		var total uint32
		for digit, count := range &places {
			places[digit] = total
			total += count
		}
		for _, r := range from {
			digit := byte(r.word >> shift)
			to[places[digit]] = r
			places[digit]++
		}
		from, to = to, from
	}
	copy(refs, from)
}
