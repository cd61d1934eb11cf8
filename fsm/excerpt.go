package fsm

import (
	eventlog "cairn/log"
	"cairn/snapshot"
)

// This file reads the log in its stored form, for the archive.

// Sealed returns the sealed segments that end before the last applied position, and that position.
func (m *Machine) Sealed() (segments []snapshot.Segment, position uint64, err error) {
	img, err := m.acquireImage()
	if err != nil {
		return nil, 0, err
	}
	defer img.release()
	_, position = m.Applied()
	position = min(position, img.log.Last())
	return manifestSegments(img.log.Sealed(position)), position, nil
}

// Excerpt returns frames of a segment: see eventlog.Log.Excerpt.
func (m *Machine) Excerpt(first, last uint64, whole bool) (*eventlog.Excerpt, error) {
	img, err := m.acquireImage()
	if err != nil {
		return nil, err
	}
	defer img.release()
	return img.log.Excerpt(first, last, whole)
}

// Header returns the record header of an event: see eventlog.Log.Header.
func (m *Machine) Header(position uint64) ([]byte, error) {
	img, err := m.acquireImage()
	if err != nil {
		return nil, err
	}
	defer img.release()
	return img.log.Header(position)
}

// FrameOf returns the frame that a Raft entry has added: see eventlog.Log.FrameOf.
func (m *Machine) FrameOf(index uint64) (eventlog.Frame, error) {
	img, err := m.acquireImage()
	if err != nil {
		return eventlog.Frame{}, err
	}
	defer img.release()
	return img.log.FrameOf(index)
}
