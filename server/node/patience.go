package node

import (
	"cmp"
	"time"

	"cairn/feature/task"
	"cairn/httpapi"
)

// While Raft log writes take longer than slowWrite, appends are disk-bound, so background work is slowed by a factor of
// task.BusyShare. File transfers still run at least catchUpShare times as fast as appends, because a lagging node could
// otherwise never catch up.
const (
	slowWrite    = 5 * time.Millisecond
	catchUpShare = 4
)

// busy reports whether slow Raft log writes are delaying appends.
func (n *Node) busy() bool {
	took, _ := n.cluster.Writes()
	return took > slowWrite
}

// filePatience returns the factor by which file transfers are currently throttled. It implements
// httpapi.Options.Patience.
func (n *Node) filePatience() int {
	took, appended := n.cluster.Writes()
	return patience(took, appended, cmp.Or(n.options.API.FileRate, httpapi.DefaultFileRate))
}

// patience returns the factor by which to throttle file transfers below fileRate, given the Raft log's write latency
// and the bytes appended per second.
func patience(took time.Duration, appended, fileRate int64) int {
	if took <= slowWrite {
		return 1
	}
	return int(max(1, min(task.BusyShare, fileRate/max(1, catchUpShare*appended))))
}
