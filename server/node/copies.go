package node

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"cairn/feature/task"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
	"cairn/snapshot/datadir"
)

// If no node has an intact copy of a segment, nodes merge their damaged copies. They request those on the Raft port, also from a
// node that cannot start:
//
//	GET /copies/NUMBER/SEGMENT
//
// Copy 0 is in the data directory, and the others are in data that the node has moved aside.
var copyPath = regexp.MustCompile(`^/copies/(\d)/(\d+\.seg)$`)

const (
	earlierCopies = 3 // per node
	copyTimeout   = 5 * time.Minute
)

// findCopy returns the path of one of this node's copies of a segment, or "".
func (n *Node) findCopy(name string, number int) string {
	fs := n.options.FS
	dirs, skip := datadir.LogDirs(fs, n.options.Dir), 0
	if number > 0 {
		dirs, skip = n.earlierLogs(), number-1
	}
	for _, dir := range dirs {
		path := fs.PathJoin(dir, name)
		if _, err := fs.Unwrap().Stat(path); err != nil { // the wrapper would read the header
			continue
		}
		if skip == 0 {
			return path
		}
		skip--
	}
	return ""
}

func (n *Node) earlierLogs() []string { return datadir.EarlierLogDirs(n.options.FS, n.options.Dir) }

// serveCopy responds to a request for a copy. It returns false for any other request.
func (n *Node) serveCopy(w http.ResponseWriter, r *http.Request) bool {
	match := copyPath.FindStringSubmatch(r.URL.Path)
	if match == nil {
		return false
	}
	number, _ := strconv.Atoi(match[1]) // it is one digit
	name := match[2]
	if number == 0 && n.started.Load() != nil {
		// The peer could not download this segment. Verifying it queues a repair, long before the scrubber would.
		_ = n.machine.Storage().VerifySegment(n.options.FS, name)
	}
	path := n.findCopy(name, number)
	if path == "" {
		http.NotFound(w, r)
		return true
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(copyTimeout)) // the next write reports a closed connection
	if err := eventlog.CopyOf(n.options.FS, path)(w); err != nil {
		n.options.Logger.Info("sent only a part of a segment for a repair", "segment", name, "error", err)
	}
	return true
}

// copiesOf returns one copy of a segment for each peer. It is empty if the peer lacks it.
func copiesOf(ctx context.Context, peers []peer, name string, number int) (copies []eventlog.Copy) {
	for _, p := range peers {
		copies = append(copies, func(w io.Writer) error {
			defer watchdog.NoteProgress(ctx) // even after a failure, the merge proceeds to the next copy
			return p.download(ctx, w, fmt.Sprintf("/copies/%d/%s", number, name))
		})
	}
	return copies
}

// download writes the body of a response to w. It writes nothing if the peer does not know the path.
func (p peer) download(ctx context.Context, w io.Writer, path string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+path, nil)
	if err != nil {
		return err
	}
	response, err := (&http.Client{Transport: p.transport, Timeout: copyTimeout}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		_, err = io.Copy(w, io.LimitReader(response.Body, 2*eventlog.MaxSegmentSize))
		return err
	case http.StatusNotFound:
		return nil
	}
	return fmt.Errorf("%s%s: %s", p.url, path, response.Status)
}

// mergeSealed assembles a log's sealed segment at path from all copies in a running cluster. The caller must compare its hash, because
// data that was moved aside may have another history.
func (n *Node) mergeSealed(ctx context.Context, path, log string) error {
	c := n.started.Load()
	if c == nil {
		return task.ErrNoPeers
	}
	fs := n.options.FS
	name := fs.PathBase(path)
	peers := peersAt(c.OtherServers(), c.DialServer)
	if len(peers) == 0 { // a joining node receives Raft's configuration only with the snapshot
		for _, url := range slices.Sorted(maps.Values(c.Peers())) {
			peers = append(peers, peer{url, n.catchUp.http})
		}
	}
	if len(peers) == 0 {
		return task.ErrNoPeers
	}
	own := func(io.Writer) error { return nil }
	if file := n.findCopy(name, 0); file != "" {
		own = eventlog.CopyOf(fs, file)
	}
	copies := append([]eventlog.Copy{own}, copiesOf(ctx, peers, name, 0)...)
	var foreign []eventlog.Copy
	for number := 1; number <= earlierCopies; number++ {
		switch file := n.findCopy(name, number); {
		case file == "":
		case n.dir.SharesHistory(file, log):
			copies = append(copies, eventlog.CopyOf(fs, file))
		default:
			foreign = append(foreign, eventlog.CopyOf(fs, file))
		}
		foreign = append(foreign, copiesOf(ctx, peers, name, number)...)
	}
	return eventlog.Merge(fs, path, math.MaxUint64, copies, foreign...)
}
