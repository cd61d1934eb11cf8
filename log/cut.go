package eventlog

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// cut describes the recovery work that Open found and Cut must perform. Only the events up to the savepoint
// (Options.Through) are known to be durable. A crash may have torn anything after it, so Cut removes all of that.
type cut struct {
	remove  []string // files to delete because they hold no events up to the savepoint
	rewrite bool     // the active segment must be truncated at the savepoint
	footer  bool     // the savepoint ends a sealed segment whose footer may not be durable
}

// Cut durably truncates the log after Options.Through and makes it writable. It must be called before any write.
// Further calls do nothing. After an error, the log rejects all writes.
//
// If a crash interrupts Cut, the next Cut removes whatever remains. The truncation is durable before the first Append,
// so removed data cannot reappear next to new data.
func (l *Log) Cut() error {
	if err := l.writable(); err != nil || l.todo == nil {
		return err
	}
	if err := l.cut(); err != nil {
		return l.poison(fmt.Errorf("cut event log after position %d: %w", l.options.Through, err))
	}
	if len(l.todo.remove) > 0 || l.todo.rewrite {
		l.logger.Info("event log cut", "position", l.options.Through, "removed_files", len(l.todo.remove),
			"tail_index", l.tailIndex)
	}
	l.todo = nil
	l.flusher = startFlusher(l)
	return nil
}

func (l *Log) cut() error {
	for i := len(l.todo.remove) - 1; i >= 0; i-- {
		if err := l.dir.remove(l.todo.remove[i]); err != nil {
			return err
		}
	}
	if l.todo.rewrite {
		if err := l.rewrite(l.active); err != nil {
			return err
		}
	}
	if l.todo.footer {
		if err := l.rewriteFooter(l.segments[len(l.segments)-1]); err != nil {
			return err
		}
	}
	if err := l.finishWipe(); err != nil {
		return err
	}
	if err := l.dir.sync(); err != nil {
		return err
	}
	if l.active == nil {
		return nil
	}
	f, err := l.dir.open(SegmentName(l.active.base))
	if err != nil {
		return err
	}
	l.file = f
	l.handles.drop(l.active.base) // a reader may have opened the file that was replaced
	l.active.pin, err = l.handles.acquire(l.active.base)
	return err
}

// rewrite truncates the file of s after its last retained frame, in place if possible and otherwise by copying.
func (l *Log) rewrite(s *segment) error {
	name := SegmentName(s.base)
	if done, err := l.truncate(name, s.end); done || err != nil {
		return err
	}
	return l.replace(name, s)
}

// replace atomically replaces the file with a copy that is truncated at s.end.
func (l *Log) replace(name string, s *segment) error {
	from := segmentReader{l.handles, s.base}
	return l.dir.replace(name, func(to vfs.File) error {
		buf := make([]byte, min(chunkSize, s.end))
		for off := int64(0); off < s.end; off += int64(len(buf)) {
			buf = buf[:min(int64(len(buf)), s.end-off)]
			if err := readFull(from, buf, off); err != nil {
				return err
			}
			if _, err := to.Write(buf); err != nil {
				return err
			}
		}
		return nil
	})
}

// rewriteFooter rewrites and syncs the footer of s. Although Open could read the footer, it may exist only in the page
// cache: it may have been written after the savepoint's sync, or an earlier process may have failed to sync it.
func (l *Log) rewriteFooter(s *segment) error {
	f, err := l.dir.open(SegmentName(s.base))
	if errors.Is(err, errPacked) { // a packed file is synced before it is renamed into place
		return nil
	}
	if err != nil {
		return err
	}

	writeErr := rewriteRange(f, s.end, s.size)
	closeErr := f.Close()
	err = cmp.Or(writeErr, closeErr)
	if err != nil {
		return fmt.Errorf("rewrite the footer of %s: %w", SegmentName(s.base), err)
	}
	return nil
}

// rewriteRange writes the bytes [from, to) of f back unchanged, and syncs the file.
func rewriteRange(f vfs.File, from, to int64) error {
	b := make([]byte, to-from)
	if err := readFull(f, b, from); err != nil {
		return err
	}
	if _, err := f.WriteAt(b, from); err != nil {
		return err
	}
	return f.Sync()
}
