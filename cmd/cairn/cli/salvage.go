package cli

import (
	"context"
	"fmt"
	"io"
	"os/signal"
	"syscall"

	"cairn/cmd/cairn/words"
	"cairn/feature/offline"
	eventlog "cairn/log"
)

// ExitIncomplete is the exit code of a command whose result is usable, but may lack events.
const ExitIncomplete = 4

// ErrIncomplete ends a command with ExitIncomplete, after it has printed what is missing.
var ErrIncomplete error = &ReportedError{Err: ExitCodeError(ExitIncomplete)}

// ErrBrokenPipe ends a command silently, with the status that a shell reports for SIGPIPE.
var ErrBrokenPipe error = &ReportedError{Err: ExitCodeError(128 + syscall.SIGPIPE)}

// Salvage reads the log of a stopped node, and shows the progress. From then on, a write to a closed pipe returns an error
// instead of killing the process, so that the caller can close the result, whose temporary files contain payloads.
func (a *App) Salvage(ctx context.Context, dir string) (*offline.Salvaged, error) {
	signal.Ignore(syscall.SIGPIPE)
	bar := NewProgress(a.Stderr)
	defer bar.Clear()
	log, err := offline.Salvage(ctx, eventlog.Disk, dir, func(p offline.Progress) {
		if p.Scratch != "" {
			bar.Printf("temporary copies of events are in %s", words.Printable(p.Scratch))
		}
		bar.Stage(p)
	})
	if err == nil && log.ReplayErr != nil {
		bar.Printf("the events that are only in the Raft log are omitted: %s", words.OneLine(log.ReplayErr.Error()))
	}
	return log, err
}

// PrintLastEntry prints what an operator needs to choose between nodes.
func PrintLastEntry(w io.Writer, x *offline.Extent) {
	last := x.LastEntry()
	fmt.Fprintf(w, "last Raft entry: term %d, index %d; of several nodes, choose the highest term, and then the highest index\n", last.Term, last.Index)
	if last.Term != x.Term || last.Index != x.Index {
		fmt.Fprintf(w, "because of the damage, the usable log ends at term %d, index %d\n", x.Term, x.Index)
	}
}

// PrintLoss prints which events of a salvaged log are uncertain or missing, if any.
func PrintLoss(w io.Writer, x *offline.Extent) {
	if n := x.Position - x.Applied; n > 0 {
		fmt.Fprintf(w, "the last %s may never have been committed; they are kept, at positions %d to %d\n", words.Counted(n, "event"), x.Applied+1, x.Position)
	}
	for _, gap := range x.Gaps {
		fmt.Fprintf(w, "gap: %s\n", gap)
	}
	if x.Remnants > 0 {
		fmt.Fprintf(w, "intact after the damage: %s, which only 'cairn export --data' includes\n", words.Counted(x.Remnants, "event"))
		fmt.Fprintln(w, "the events next to missing ones may be only a part of an atomic append, so review them before you import them")
	}
	if x.Undecided > 0 {
		fmt.Fprintf(w, "accepted or rejected: %s in the Raft log, which only 'cairn export --undecided --data' writes\n", words.Counted(x.Undecided, "event"))
	}
	if len(x.Gaps) > 0 {
		fmt.Fprintln(w, "other nodes or backups may have the missing events; if not, repeat any erasures, deletions and token revocations from that time")
	}
}
