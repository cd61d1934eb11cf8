package node

import (
	"cmp"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"cairn/feature/agents"
	"cairn/feature/rows"
	"cairn/feature/task"
	"cairn/httpapi"
)

// corruptGrace delays the fatal error after a read detects corruption, so that the response can still be sent.
const corruptGrace = 200 * time.Millisecond

// newServer creates the node's HTTP server. If a read detects a corrupt state the node stops, because Apply depends
// on that state.
func (n *Node) newServer() (*httpapi.Server, error) {
	// Register the process-wide metrics only for nodes that serve HTTP, because one process may run several nodes.
	n.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	o := n.options.API
	o.NodeID = n.ID()
	o.Machine = n.machine
	o.Cluster = n.served()
	o.Snapshots = n.store
	o.Signer = n.heads
	o.Eraser = n.eraser
	o.Peers = task.NewOthers(n.cluster, n.peerClient, n.dir.Server())
	o.Voters = rows.NewVoters(n.machine, n.cluster, n.dir.Server(), n.peerClient)
	o.LeaseQueue = n.leases
	o.Operator = n.operator
	o.Logger = n.options.Logger
	o.URL = n.options.Cluster.HTTP
	o.Metrics, o.Registerer = promhttp.HandlerFor(n.registry, promhttp.HandlerOpts{}), n.registry
	o.OnCorrupt = func(err error) { time.AfterFunc(corruptGrace, func() { n.options.OnFatal(err) }) }
	o.MaxConnections, o.MaxStreams = connections(openFiles())
	o.ReservedConnections, _ = reservedConnections(openFiles())
	o.Patience = n.filePatience
	o.Now, o.LogTime = n.clock, n.cluster.LogTime
	o.Agents = func(api http.Handler) http.Handler { return agents.Handler(api, n.options.Version) }
	return httpapi.New(o)
}

// clock returns the time in nanoseconds, clamped to near the median of the voters' clocks. It returns the local time
// until that median is known.
func (n *Node) clock() int64 { return cmp.Or(n.cluster.Clock(), time.Now().UnixNano()) }

// noteBackup updates the backup timestamp metric: everything before at can be restored.
func (n *Node) noteBackup(at time.Time) {
	if s := n.answers.Load(); s != nil {
		s.NoteBackup(at)
	}
}
