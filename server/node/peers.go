package node

import (
	"context"
	"net"
	"net/http"

	"cairn/feature/task"
)

// peers returns the URLs of the other live nodes by ID, or nil until the cluster component has started.
func (n *Node) peers() map[string]string {
	if members := n.started.Load(); members != nil {
		return members.Peers()
	}
	return nil
}

func (n *Node) dialPeer(ctx context.Context, network, addr string) (net.Conn, error) {
	if members := n.started.Load(); members != nil {
		return members.DialPeer(ctx, network, addr)
	}
	return nil, task.ErrNoPeers
}

// answerPeer handles an HTTP request from another node. It responds with 503 until the HTTP server, which starts after
// the cluster, is available.
func (n *Node) answerPeer(w http.ResponseWriter, r *http.Request) {
	if s := n.answers.Load(); s != nil {
		if r.URL.Path == snapshotPath {
			n.serveSnapshot(w, r)
		} else if !n.serveCopy(w, r) {
			s.ServeNode(w, r)
		}
		return
	}
	http.Error(w, "the node is starting, or serves no HTTP", http.StatusServiceUnavailable)
}
