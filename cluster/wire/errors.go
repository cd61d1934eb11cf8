package wire

import (
	"errors"
	"fmt"
)

// Errors of Propose and ReadIndex after which nothing was written.
var (
	// ErrNoLeader means that no leader was found in time.
	ErrNoLeader = errors.New("no leader")
	// ErrOverloaded means that the leader or this node is shedding load.
	ErrOverloaded = errors.New("overloaded")
	// ErrTimeout means that the deadline passed before anything was sent.
	ErrTimeout = errors.New("timed out before anything was written")
)

// DiskFullError means that too few voters have free disk space for an append. Nothing was written.
type DiskFullError struct{ Detail string }

func (e *DiskFullError) Error() string { return "disk full: " + e.Detail }

// ErrUnknownMember means that no member has this node id.
var ErrUnknownMember = errors.New("unknown member")

// ErrClosed means that the node is closing.
var ErrClosed = errors.New("node is closed")

// UnknownError means that an append may or may not have been accepted: it was sent, and its outcome
// can no longer be learned. A retry with event ids that the client chose is safe.
type UnknownError struct{ Cause error }

func (e *UnknownError) Error() string { return fmt.Sprintf("outcome unknown: %v", e.Cause) }

func (e *UnknownError) Unwrap() error { return e.Cause }

// PeerError is an error that another node returned: it received the call, and refused it or failed.
type PeerError struct {
	Code    string // one of the Code constants, or a handler-specific code
	Message string // human-readable description
}

func (e *PeerError) Error() string { return "peer: " + e.Message }

// NotSentError means that a call never left this node, so it had no effect on the other one.
type NotSentError struct{ cause error }

func (e *NotSentError) Error() string { return "not sent: " + e.cause.Error() }

func (e *NotSentError) Unwrap() error { return e.cause }

// Errors returned by Remove and Transfer, in addition to ErrUnknownMember and ErrNoLeader.
var (
	// ErrLastVoter means that there is no voter except the one to remove.
	ErrLastVoter = errors.New("there is no other voter")
	// ErrSeveralServers means that a node ID matches several Raft servers, as it does after the node's disk was
	// replaced.
	ErrSeveralServers = errors.New("several servers have this node id: specify which one")
	// ErrNoQuorum means that too few of the remaining voters are alive to commit anything, including the requested
	// change.
	ErrNoQuorum = errors.New("too few of the remaining voters are alive")
	// ErrNotPossible means that the current state of the cluster does not allow a change.
	ErrNotPossible = errors.New("not possible")
)

// These errors mean that a member removal must be retried on the current leader. A removal is safe to retry at any
// stage.
var (
	ErrNotLeader = errors.New("not the leader") // the operation has not started
	ErrUndecided = errors.New("it may or may not have been committed")
)

// errorCodes lists the sentinel errors that are preserved across RPCs. An error that wraps several gets the first
// matching code. ErrUndecided must come first, because every other code tells the caller that nothing was changed.
var errorCodes = []struct {
	code string
	err  error
}{
	{"unsettled", ErrUndecided},
	{"not-leader", ErrNotLeader},
	{"unknown-member", ErrUnknownMember},
	{"last-voter", ErrLastVoter},
	{"several-servers", ErrSeveralServers},
	{"no-quorum", ErrNoQuorum},
	{"not-possible", ErrNotPossible},
}

// Coded converts an error that wraps a known sentinel into a *PeerError with its wire code. It returns other errors
// unchanged.
func Coded(err error) error {
	for _, known := range errorCodes {
		if errors.Is(err, known.err) {
			return &PeerError{Code: known.code, Message: err.Error()}
		}
	}
	return err
}

// Decoded reverses Coded. It converts a *PeerError with a known code into an error that wraps the sentinel and keeps
// the peer's message.
func Decoded(err error) error {
	if refused, ok := errors.AsType[*PeerError](err); ok {
		for _, known := range errorCodes {
			if known.code == refused.Code {
				return &wordedError{known: known.err, message: refused.Message}
			}
		}
	}
	return err
}

// NotPossible returns an ErrNotPossible with the reason.
func NotPossible(format string, args ...any) error {
	return &wordedError{known: ErrNotPossible, message: fmt.Sprintf(format, args...)}
}

// wordedError wraps a sentinel error and replaces its message.
type wordedError struct {
	known   error
	message string
}

func (e *wordedError) Error() string { return e.message }

func (e *wordedError) Unwrap() error { return e.known }
