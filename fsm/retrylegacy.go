package fsm

import (
	"bytes"
	"slices"

	"cairn/event"
)

// Earlier cluster versions deduplicate differently than retry.go describes. Every node must reach the same outcome for an
// entry, so these rules stay for clusters that have not been upgraded. Each function returns false for the newest version.

// legacyBytesDiffer reports whether two events differ for a version before 3, which compares tags, content type and payload
// byte for byte.
func legacyBytesDiffer(a, b *event.Event, version uint32) bool {
	if version >= event.ClusterVersionRepeats {
		return false
	}
	sameBytes := slices.Equal(a.Tags, b.Tags) && a.ContentType == b.ContentType && bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Meta, b.Meta)
	return !sameBytes
}

// legacyReuseBeforeConditions reports whether a reused event ID is rejected before the conditions are evaluated, as it is before
// version 4.
func legacyReuseBeforeConditions(version uint32) bool { return version < event.ClusterVersionKeys }

// legacyIgnoresErasure reports whether an erased event is compared only by its ID, and its retry is not flagged, as before
// version 4.
func legacyIgnoresErasure(version uint32) bool { return version < event.ClusterVersionKeys }

// legacyKeepsQuotes reports whether a quoted idempotency key differs from the unquoted one, as it does before version 4.
func legacyKeepsQuotes(version uint32) bool { return version < event.ClusterVersionQuotedKeys }

// legacyReplacesRemoved is replacesRemoved before version 11. applies is false for later versions.
//
// Versions before 10 accept every such append as a retry. Version 10 assumes that a later read, or another key together with any
// condition, shows that the append is new.
func legacyReplacesRemoved(a *event.Append, original *event.Outcome, sameKey bool, version uint32) (rejected, applies bool) {
	switch {
	case version >= event.ClusterVersionRemovedRetries:
		return false, false
	case version < event.ClusterVersionTimeouts:
		return false, true
	case readsAfter(a, original):
		return original.Deleted || original.Erased, true
	case firesTimer(a):
		return original.Deleted, true
	}
	return original.Deleted && !sameKey && len(a.Conditions) > 0, true
}
