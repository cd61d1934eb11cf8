package positions

// Pack returns the sets as lists of numbers, for storage. The first list holds each distinct chunk once, so similar sets
// take little more space than one. It is followed by one list per set, with the index and the offset of each chunk.
func Pack(sets []*Set) [][]uint64 {
	lists := make([][]uint64, 1+len(sets))
	offsets := map[chunk]uint64{}
	for i, s := range sets {
		for p, ok := s.Next(0); ok; p, ok = s.Next((p>>chunkBits + 1) << chunkBits) {
			c := s.chunk(p)
			offset, known := offsets[*c]
			if !known {
				offset = uint64(len(lists[0]))
				offsets[*c] = offset
				lists[0] = append(lists[0], c[:]...)
			}
			lists[1+i] = append(lists[1+i], p>>chunkBits, offset)
		}
	}
	return lists
}

// Unpack reverses Pack. The sets share the memory of the first list.
func Unpack(lists [][]uint64) []*Set {
	sets := make([]*Set, len(lists)-1)
	for i, list := range lists[1:] {
		if len(list) == 0 {
			continue
		}
		s := &Set{nodes: make([]*node, list[len(list)-2]>>nodeBits+1)}
		for ; len(list) > 0; list = list[2:] {
			chunkIndex := list[0]
			c := (*chunk)(lists[0][list[1]:])
			if s.nodes[chunkIndex>>nodeBits] == nil {
				s.nodes[chunkIndex>>nodeBits] = new(node)
			}
			n := s.nodes[chunkIndex>>nodeBits]
			count := c.through(chunkSize - 1)
			n.chunks[chunkIndex%nodeSize] = c
			n.count += count
			s.count += count
		}
		sets[i] = s
	}
	return sets
}
