package importer

import (
	"errors"
	"fmt"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
)

// errStopped aborts an import at a rejected line that has already been reported.
var errStopped = errors.New("stopped")

// usageError reports options that are invalid or do not apply to the files.
type usageError string

func (e usageError) Error() string { return string(e) }

func usagef(format string, args ...any) error { return usageError(fmt.Sprintf(format, args...)) }

// linesFailed returns the error for n reported lines, or nil if n is zero.
func linesFailed(n int) error {
	if n == 0 {
		return nil
	}
	return &cli.ReportedError{Err: errors.New(words.Counted(n, "line") + " failed")}
}

// explain returns an error as one line for the user.
func explain(err error) string { return words.OneLine(cli.Explain(err)) }
