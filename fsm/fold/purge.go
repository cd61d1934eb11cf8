package fold

import "cairn/fsm/index"

// This file names the key ranges in which a removal leaves old versions of records; see index.Index.Purge.

// StateRanges returns the ranges of a row's current state and of its snapshots.
func (k Keys) StateRanges(key string) []index.KeyRange {
	return []index.KeyRange{index.SingleKey(k.Row(key)), index.KeysWithPrefix(k.OfRow(KeptPrefix, key))}
}

// FailureRange returns the range of all failure records, whose reasons may quote events.
func (k Keys) FailureRange() index.KeyRange { return index.KeysWithPrefix(k.Prefix(failurePrefix)) }

// EntryRange returns the range of all secondary indexes. Each earlier state of a row has left deleted entries there, whose
// keys contain its data and are no longer known.
func (k Keys) EntryRange() index.KeyRange { return index.KeysWithPrefix(k.Prefix(entryPrefix)) }

// ExtractRange returns the range of the extract of the deleted event at position.
func ExtractRange(position uint64) index.KeyRange { return index.SingleKey(extractKey(position)) }
