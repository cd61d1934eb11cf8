package importer

import (
	"errors"
	"fmt"

	"cairn/cmd/cairn/words"
)

// errStopped ends an import at a refused line, which was reported already.
var errStopped = errors.New("stopped")

// UsageError says that the options are wrong, or don't fit the files.
type UsageError string

func (e UsageError) Error() string { return string(e) }

func usagef(format string, args ...any) error { return UsageError(fmt.Sprintf(format, args...)) }

// ReportedError says that the import has failed. The user was told why already.
type ReportedError struct{ error }

func (e *ReportedError) Unwrap() error { return e.error }

// linesFailed returns the error for n reported lines, or nil if n is zero.
func linesFailed(n int) error {
	if n == 0 {
		return nil
	}
	return &ReportedError{errors.New(words.Counted(n, "line") + " failed")}
}

// PartialError says that an import has ended before the end of its file.
type PartialError struct {
	Done string // how far it came
	Err  error
	Next string // how to continue
}

func (e *PartialError) Error() string { return fmt.Sprintf("%s (%v); %s", e.Done, e.Err, e.Next) }

func (e *PartialError) Unwrap() error { return e.Err }
