package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/feature/archive"
	"cairn/feature/backup"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// checkOtherData refuses to start an empty log in a directory with existing events, which the user would expect to see.
// It does not open another node's data, because that node may know its peers and have work to do. If the directory
// already has a development log, as earlier releases allowed, it only prints a warning.
func checkOtherData(ctx context.Context, a *cli.App, dir string) error {
	path, kind := findOtherData(ctx, dir)
	if path == "" {
		return nil
	}
	found := fmt.Sprintf("%s is %s, which --data does not open. To open a copy with work paused, run 'cairn dev --from %s'", words.Printable(path), kind, quoted(path))
	if !holdsDevLog(dir) {
		return fmt.Errorf("%s. For an empty log, choose another directory", found)
	}
	fmt.Fprintf(a.Stderr, "cairn: warning: %s\n", found)
	return nil
}

// holdsDevLog reports whether dir has the data of a development cluster.
func holdsDevLog(dir string) bool {
	return datadir.Holds(eventlog.Disk, filepath.Join(dir, datadir.FirstDevNode))
}

// devNodeName matches the subdirectories of the development nodes, including data that they have moved aside.
var devNodeName = regexp.MustCompile(`^node-[123](\.|$)`)

// findOtherData returns the path and a description of events in dir that are not those of a development node, or "".
func findOtherData(ctx context.Context, dir string) (path, kind string) {
	const ofNode = "a node's data directory"
	if datadir.Holds(eventlog.Disk, dir) {
		return dir, ofNode
	}
	if _, err := backup.Read(eventlog.Disk, dir); err == nil {
		return dir, "a backup"
	}
	if _, err := archive.Logs(ctx, dir); err == nil {
		return dir, "an archive"
	}
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return dir, "a file"
	}
	entries, _ := os.ReadDir(dir) // the directory may not exist yet, and the start reports any other error
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if !devNodeName.MatchString(entry.Name()) && datadir.Holds(eventlog.Disk, path) {
			return path, ofNode
		}
	}
	return "", ""
}

// quoted returns a path as an argument of a suggested command.
func quoted(path string) string { return words.Printable(words.ShellQuote(path)) }
