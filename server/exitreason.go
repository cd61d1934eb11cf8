package server

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"cairn/cluster"
	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/internal/space"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Exit codes of a node that could not start or continue. Go itself uses 2: after a panic, and when the
// watchdog of systemd aborts the process.
const (
	exitFailed  = 1  // a restart may succeed
	exitForGood = 10 // manual intervention is required, so the systemd unit does not restart the node
)

// exitCode returns the exit code for err. ran indicates that the node had started. Corruption found at runtime is not
// permanent, because it is repaired from a peer after the restart. Corruption that prevents startup is.
func exitCode(err error, ran bool) int {
	permanent := errors.Is(err, eventlog.ErrFormat) || errors.Is(err, storage.ErrDiverged) ||
		errors.Is(err, membership.ErrRemoved) || errors.Is(err, membership.ErrCopied)
	permanentTypes := []any{
		new(*usageError), new(*cluster.StartError), new(*datadir.MissingPartError), new(*datadir.RestoringError),
		new(*datadir.ForeignError), new(*datadir.DamageError), new(*datadir.VersionError), new(*datadir.IdentityError),
		new(*node.ArchiveSettingError),
		new(*datadir.VanishedError), // a restart could write into the empty mount point of an unmounted disk
	}
	if !ran {
		permanentTypes = append(permanentTypes, new(*eventlog.CorruptError), new(*snapshot.CorruptError))
	}
	for _, kind := range permanentTypes {
		permanent = permanent || errors.As(err, kind)
	}
	if permanent && !errors.Is(err, syscall.EIO) && !space.IsFull(err) {
		return exitForGood
	}
	return exitFailed
}

// fatal returns the node's fatal error handler, which prints the reason in one line and exits the process. It does not
// shut down cleanly, because the failed component may hang. After a divergence, a disk rollback or corruption, it
// re-executes the process instead.
func fatal(stderr io.Writer, c *Config) func(error) {
	var once sync.Once
	return func(err error) {
		once.Do(func() {
			err := explain(err, c)
			fmt.Fprintf(stderr, "cairn-node: %s\n", oneLine(err))
			notifyFailure(err)
			c.output.flush()
			code := exitCode(err, true /* ran */)
			if diverged, ok := errors.AsType[*node.DivergedError](err); ok && diverged.Diverged {
				err = refetch(c.Dir, diverged.Node, c.Cluster.Expect, datadir.DivergedSuffix)
				fmt.Fprintf(stderr, "cairn-node: %v\n", err)
				notifyFailure(err)
				code = exitForGood
			}
			if errors.As(err, new(*cluster.RolledBackError)) || errors.As(err, new(*node.RestartError)) {
				restartErr := restart(nil) // returns only if it fails
				fmt.Fprintf(stderr, "cairn-node: could not restart itself, start it: %v\n", restartErr)
			}
			c.output.flush()
			os.Exit(code)
		})
	}
}

// refetch moves a node's data aside for inspection and restarts the process, which then downloads what it lacks
// from its peers. It fails if earlier data exists under all of the suffixes, because the cause has then not been
// investigated. It passes on the node ID, which may be stored only in the old data.
func refetch(data, node string, expect int, suffixes ...string) error {
	if err := moveAside(data, suffixes...); err != nil {
		return err
	}
	// With -expect 1 and no data, the node would bootstrap a new cluster. Raise -expect, so that it waits to be added.
	var extraArgs []string
	if expect == 1 {
		extraArgs = []string{"-expect", strconv.Itoa(cluster.MaxExpect)}
	}
	err := restart(extraArgs, "CAIRN_ID="+node) // returns only if it fails
	return fmt.Errorf("could not restart itself, start it with -id %s: %w", node, err)
}

// moveAside moves the data to a directory that erasures check, named with the first unused suffix.
func moveAside(data string, suffixes ...string) error {
	beside := filepath.Clean(data) + suffixes[0]
	within := filepath.Join(data, suffixes[0])
	for _, aside := range []string{beside, within} {
		if _, err := os.Lstat(aside); err != nil {
			continue
		}
		if len(suffixes) > 1 {
			return moveAside(data, suffixes[1:]...)
		}
		return fmt.Errorf("%s exists already, so the node was corrupt or has diverged before and does not download its data again: find out why, delete it or rename it to %[1]s-N, %[2]s, and start the node", aside, datadir.MoveAside)
	}
	// Renaming a symbolic link would leave the data where no erasure looks for it. A rename fails if the directory is a
	// mount point, or its parent is not writable.
	info, err := os.Lstat(filepath.Clean(data))
	if err != nil || !info.IsDir() || os.Rename(data, beside) != nil {
		err = moveWithin(data, within)
	}
	if err != nil {
		return fmt.Errorf("%w: %s and start the node: it gets everything from the others", err, datadir.MoveAside)
	}
	return nil
}

// moveWithin moves the contents of dir into the new subdirectory to. It repeats until dir is empty, because other
// goroutines may still be writing files there.
func moveWithin(dir, to string) error {
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	for {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { // skip entries that do not belong to the node
			return e.Name() == "lost+found" || strings.HasPrefix(e.Name(), ".")
		})
		if len(entries) == 0 {
			return nil
		}
		for _, e := range entries {
			err := os.Rename(filepath.Join(dir, e.Name()), filepath.Join(to, e.Name()))
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // a temporary file may have been renamed meanwhile
				return err
			}
		}
	}
}

// restart re-executes this binary with additional arguments, which override the original ones, and additional
// environment variables, which do not.
func restart(arguments []string, variables ...string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(program, slices.Concat(os.Args, arguments), append(os.Environ(), variables...))
}

// explain appends advice for the operator to err, if there is any.
func explain(err error, c *Config) error {
	if advice := advice(err, c); advice != "" {
		return fmt.Errorf("%w; %s", err, advice)
	}
	return err
}

const withoutMajority = "Without a healthy majority, keep the data and run 'cairn recover': see docs/recovery.md#no-healthy-majority"

// advice returns the operator's next step after err, or "" if none is known.
func advice(err error, c *Config) string {
	var diverged *node.DivergedError
	switch {
	case errors.As(err, new(*node.RestartError)):
		return "the next start tries to repair this"
	case errors.As(err, &diverged) && !diverged.Diverged:
		return "nothing was changed. Nodes with an older version of Cairn compute a different result: start that version here, too, and report this"
	case errors.As(err, new(*eventlog.CorruptError)):
		return fmt.Sprintf("nothing was changed. 'cairn check --data %s' lists all damage; 'cairn repair --data %s --from URL' gets damaged segments from another node. %s", c.Dir, c.Dir, withoutMajority)
	case errors.As(err, new(*snapshot.CorruptError)), errors.Is(err, storage.ErrCheck), errors.Is(err, syscall.EIO):
		return fmt.Sprintf("nothing was changed. If the other nodes have a leader, move the contents of %s into a new subdirectory .old-N (such as .old-1; on Kubernetes, follow docs/kubernetes.md#lost-a-volume instead) and start this node with -join: it rejoins under its ID. %s", c.Dir, withoutMajority)
	case errors.Is(err, eventlog.ErrFormat):
		return "start that version"
	case space.IsFull(err):
		return fmt.Sprintf("the disk of %s is full: free some space and start the node again; all acknowledged events are intact", c.Dir)
	case errors.Is(err, fs.ErrPermission) && errors.As(err, new(*fileError)):
		return "let the user of this process read it"
	case errors.Is(err, fs.ErrPermission):
		return fmt.Sprintf("the user of this process must own %s and everything in it; if root has run a node there, restore the owner with 'chown -R'", c.Dir)
	}
	return ""
}
