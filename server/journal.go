package server

import (
	"bytes"
	"io"
	"os"

	"github.com/coreos/go-systemd/v22/journal"
)

// priorities maps log levels to journald priority prefixes. A line without a prefix gets priority 6 (info).
var priorities = map[string]string{"DEBUG": "<7>", "WARN": "<4>", "ERROR": "<3>"}

// withPriorities adds a priority to each line if w is systemd's journal, so that
// `journalctl -p warning` shows only warnings and errors.
func withPriorities(w io.Writer) io.Writer {
	if is, err := journal.StderrIsJournalStream(); w != os.Stderr || err != nil || !is {
		return w
	}
	return journalWriter{w}
}

// journalWriter prefixes each line with its journald priority. It expects one line per Write: a log record or a fatal
// error message.
type journalWriter struct{ io.Writer }

func (j journalWriter) Write(line []byte) (int, error) {
	priority := priorities["ERROR"]
	if !bytes.HasPrefix(line, []byte("cairn-node: ")) {
		_, level, _ := bytes.Cut(line, []byte("level")) // level=WARN or "level":"WARN", after the time
		level = bytes.TrimLeft(level, `=":`)
		priority = priorities[string(level[:max(0, bytes.IndexAny(level, ` "`))])]
	}
	n, err := j.Writer.Write(append([]byte(priority), line...))
	return max(0, n-len(priority)), err
}
