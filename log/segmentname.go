package eventlog

import (
	"strconv"
	"strings"
)

// LogID identifies one event history. A restored or recovered log gets a new ID.
type LogID [16]byte

const (
	segmentSuffix = ".seg"
	tempSuffix    = ".tmp"
	baseDigits    = 20
)

// SegmentName returns the file name of the segment whose first event has position base.
func SegmentName(base uint64) string {
	s := strconv.FormatUint(base, 10)
	return strings.Repeat("0", baseDigits-len(s)) + s + segmentSuffix
}

// parseSegmentName returns the first position encoded in a segment file name. ok is false if name is not a segment
// name.
func parseSegmentName(name string) (base uint64, ok bool) {
	base, err := strconv.ParseUint(strings.TrimSuffix(name, segmentSuffix), 10, 64)
	if err != nil || base == 0 || SegmentName(base) != name {
		return 0, false
	}
	return base, true
}

func isZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
