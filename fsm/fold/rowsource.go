package fold

import (
	"slices"

	"cairn/fsm/projection"
)

// RowSource is a Source for a client, which can read a cluster's rows, but not its records. With it, an Append reaches the verdicts
// that Apply would. The other records in its changes are incomplete, so use only those of Append.EachRow.
type RowSource struct {
	Generations []*projection.Generation
	Unkeyed     map[*projection.Generation]bool // the generations that could not compute the key of a stored event
	// Find returns a row, or the zero Row if there is none.
	Find func(g *projection.Generation, key string) (projection.Row, error)
}

// Row implements Source.
func (s *RowSource) Row(key []byte) (value []byte, position uint64, err error) {
	g := ownerOf(key, s.Generations)
	switch {
	case g == nil:
	case key[kindOffset] == unkeyedPrefix && s.Unkeyed[g]:
		return encodeCursor(1), 0, nil
	case key[kindOffset] == rowPrefix:
		row, err := s.Find(g, string(key[prefixSize:]))
		return KeysOf(g).rowRecord("", &row).Value, 0, err
	}
	return nil, 0, nil
}

// EachRow calls visit for each row of the generations that a has changed. A deleted row is the zero Row.
func (a *Append) EachRow(generations []*projection.Generation, visit func(g *projection.Generation, key string, row projection.Row)) (err error) {
	for _, p := range a.Changes.Pairs {
		g := ownerOf(p.Key, generations)
		if g == nil || p.Key[kindOffset] != rowPrefix {
			continue
		}
		var row projection.Row
		if p.Value != nil {
			if row, err = projection.DecodeRow(p.Value); err != nil {
				return err
			}
		}
		visit(g, string(p.Key[prefixSize:]), row)
	}
	return nil
}

// ownerOf returns the generation to which the record with a key belongs, or nil.
func ownerOf(key []byte, generations []*projection.Generation) *projection.Generation {
	at := slices.IndexFunc(generations, func(g *projection.Generation) bool { return g.Origin() == GenerationOf(key) })
	if at < 0 {
		return nil
	}
	return generations[at]
}
