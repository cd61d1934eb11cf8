package agents

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// maxOlderSources limits the sources of earlier appends that a marker remembers, because a model must copy it. A forgotten
// source counts as seen through the last read again, so it can cause a conflict, but never hides an event.
const maxOlderSources = 4

// marker is a value of looked_at: it says how far an agent has seen the log.
//
// A read returns one position, written as 12@LOG. The result of an append shows the agent only what happened in the sources of
// that append, which are its streams and its tags. So it advances only those, and everything else stays at the position of the
// read. That is written as 15@LOG/12/3fa9c1d2:15, with a digest of each source's name. Arguments that take one position use
// only the part before the first slash.
type marker struct {
	logPosition                   // the newest of the positions
	readPosition uint64           // applies to all sources that have not advanced
	advanced     []advancedSource // oldest first
}

type advancedSource struct {
	digest   string
	position uint64
}

func streamDigest(stream string) string { return digest("stream " + stream) }

func tagsDigest(tags []string) string {
	return digest("tags " + strings.Join(slices.Sorted(slices.Values(tags)), "\x00"))
}

func digest(source string) string {
	sum := sha256.Sum256([]byte(source))
	return hex.EncodeToString(sum[:4])
}

// readAt returns the marker of a read at a position.
func readAt(at logPosition) marker { return marker{logPosition: at, readPosition: at.position} }

// seenThrough returns the position up to which the agent has seen a source.
func (m marker) seenThrough(digest string) uint64 {
	for _, s := range m.advanced {
		if s.digest == digest {
			return s.position
		}
	}
	return m.readPosition
}

// advance returns the marker of an agent that has also seen the given sources up to a position.
func (m marker) advance(digests []string, position uint64) marker {
	older := slices.DeleteFunc(slices.Clone(m.advanced), func(s advancedSource) bool { return slices.Contains(digests, s.digest) })
	next := marker{logPosition: m.logPosition, readPosition: m.readPosition}
	next.position = position
	next.advanced = older[max(0, len(older)-maxOlderSources):]
	for _, digest := range digests {
		next.advanced = append(next.advanced, advancedSource{digest, max(position, m.seenThrough(digest))})
	}
	return next
}

// afterAppend is like advance for the agent's own events, at the positions from first to last.
func (m marker) afterAppend(digests []string, first, last uint64) marker {
	if first == m.readPosition+1 { // nobody else has appended since the read
		return marker{logPosition: logPosition{position: last, log: m.log}, readPosition: last}
	}
	return m.advance(digests, last)
}

// afterRead returns the marker of an agent that has continued to read up to a position.
func (m marker) afterRead(at logPosition) marker {
	next := readAt(at)
	for _, s := range m.advanced {
		if s.position > at.position {
			next.advanced = append(next.advanced, s)
			next.position = max(next.position, s.position)
		}
	}
	return next
}

func (m marker) String() string {
	if len(m.advanced) == 0 && m.position == m.readPosition {
		return m.logPosition.String()
	}
	parts := []string{m.logPosition.String(), strconv.FormatUint(m.readPosition, 10)}
	for _, s := range m.advanced {
		parts = append(parts, s.digest+":"+strconv.FormatUint(s.position, 10))
	}
	return strings.Join(parts, "/")
}

// UnmarshalJSON accepts all forms of a logPosition too.
func (m *marker) UnmarshalJSON(b []byte) error {
	text, err := positionText(b)
	if err != nil || text == "null" {
		return err
	}
	*m, err = parseMarker(text)
	return err
}

func parseMarker(text string) (marker, error) {
	at, err := parsePosition(text)
	if err != nil {
		return marker{}, err
	}
	m := readAt(at)
	text, _, _ = strings.Cut(strings.TrimSpace(text), ",")
	parts := strings.Split(text, "/")[1:]
	if len(parts) == 0 {
		return m, nil
	}

	errAltered := argumentErrorf("must be copied exactly as a tool returned it")
	if m.readPosition, err = strconv.ParseUint(parts[0], 10, 64); err != nil {
		return marker{}, errAltered
	}
	for _, part := range parts[1:] {
		digest, digits, _ := strings.Cut(part, ":")
		position, err := strconv.ParseUint(digits, 10, 64)
		if err != nil {
			return marker{}, errAltered
		}
		m.advanced = append(m.advanced, advancedSource{digest, position})
	}
	return m, nil
}
