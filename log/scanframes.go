package eventlog

import "fmt"

// Frame describes the events that one Raft entry added to the log.
type Frame struct {
	Index, Term uint64 // Raft index and term of the entry
	First, Last uint64 // positions of the frame's first and last event
	Time        int64  // timestamp of all events in the frame, in nanoseconds
}

// ScanFrames is like Scan, for callers that process one Raft entry at a time. from must be the first position of a
// frame, or Next fails. Scanner.Frame returns each event's frame. Once Next returns true for the last event of a frame,
// the frame's CRC has been verified.
func (l *Log) ScanFrames(from uint64) *Scanner {
	s := l.Scan(from)
	s.frames = true
	return s
}

// Frame returns the frame of the current event. It is valid only on a Scanner created by ScanFrames.
func (s *Scanner) Frame() Frame {
	h := &s.reader.frame
	return Frame{Index: h.index, Term: h.term, First: h.first, Last: h.last(), Time: h.time}
}

// FrameOf returns the frame that the Raft entry with an index has added. It returns the zero Frame if there is none. It reads at
// most one segment.
func (l *Log) FrameOf(index uint64) (Frame, error) {
	names := l.SegmentsSince(index)
	if len(names) == 0 {
		return Frame{}, nil
	}
	base, _ := parseSegmentName(names[0])
	s := l.ScanFrames(base)
	defer s.Close()
	for s.Next() && s.Frame().Index <= index {
		if frame := s.Frame(); frame.Index == index && s.Event().Position == frame.Last {
			return frame, nil
		}
	}
	return Frame{}, s.Err()
}

// frameAt returns the offset of the frame that starts at position, which must not be the first position of a segment.
// It identifies the frame header by the gap after the previous record, since records within a frame are contiguous.
// Matching on content would be unsafe, because client data can imitate a frame header.
func (l *Log) frameAt(position uint64) (int64, error) {
	_, size, x, err := l.readHead(position - 1)
	if err != nil {
		return 0, fmt.Errorf("find the frame of position %d: %w", position, err)
	}
	if x.last || x.end-x.off-size != frameHeaderSize {
		return 0, fmt.Errorf("position %d does not begin a frame", position)
	}
	return x.off + size, nil
}
