package archive

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/uuid"

	"cairn/internal/abspath"
)

// While its disk is unmounted, a mount point is an ordinary empty directory. Files written there would go to the
// machine's own disk, and be hidden by the next mount. Only the mount tables reveal this situation.

// mountTables holds the paths of two files in fstab format. If either is unreadable, every directory passes the check.
type mountTables struct {
	wanted  string // lists the configured mounts
	mounted string // lists the active mounts
}

var errNotMounted = errors.New("nothing is mounted")

var machineMounts = mountTables{"/etc/fstab", "/proc/self/mounts"}

// CheckMounted rejects a directory on a disk that is listed in /etc/fstab but not mounted. The directory need not
// exist. A directory that contains a backup or archive is always accepted, because an operator may have copied it there
// after a disaster.
func CheckMounted(dir string) error { return machineMounts.check(dir) }

func (t mountTables) check(dir string) error {
	dir, err := abspath.Of(dir)
	if err != nil {
		return err
	}
	dir = resolve(dir)
	wanted := mountPoint(t.wanted, dir)
	if wanted == "" {
		return nil
	}
	if mounted := mountPoint(t.mounted, dir); mounted == "" || len(mounted) >= len(wanted) {
		return nil
	}
	entries, _ := os.ReadDir(dir) // the directory may not exist
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == marker || uuid.Validate(e.Name()) == nil }) {
		return nil
	}
	return fmt.Errorf("%w at %s: mount it, or remove its line from %s", errNotMounted, wanted, t.wanted)
}

// resolve resolves symlinks in the longest existing prefix of an absolute path.
func resolve(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if above := filepath.Dir(path); above != path {
		return filepath.Join(resolve(above), filepath.Base(path))
	}
	return path
}

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountPoint returns the longest mount point in a table that is dir or above it, "" if there is none.
func mountPoint(table, dir string) (longest string) {
	b, _ := os.ReadFile(table) // an unreadable table is treated as empty
	for line := range strings.Lines(string(b)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		point := filepath.Clean(mountEscapes.Replace(fields[1]))
		if len(point) > len(longest) && (point == "/" || strings.HasPrefix(dir+"/", point+"/")) {
			longest = point
		}
	}
	return longest
}
