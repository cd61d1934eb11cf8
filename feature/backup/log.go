package backup

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	eventlog "cairn/log"
)

// Log is the log in a backup, opened for reading.
type Log struct {
	*eventlog.Log
	ID       string
	Position uint64 // position of the last event
}

// OpenLog opens the log of the backup in a directory.
func OpenLog(fs vfs.FS, dir string) (*Log, error) {
	m, err := Read(fs, dir)
	if err != nil {
		return nil, err
	}
	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: fs.PathJoin(dir, logName), Through: m.Position})
	return &Log{log, m.Log, m.Position}, err
}
