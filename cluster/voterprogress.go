package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"cairn/cluster/wire"
)

// callProgress asks a server how far it has come, and whether it leads. The request body is the ID of the intended server.
// Releases up to 0.9 have no handler for it.
const callProgress = "progress"

// voterProgress is the response to callProgress.
type voterProgress struct {
	Leads   bool   `json:"leads"`
	Stored  uint64 `json:"stored"`  // index of the last Raft entry on the server's disk
	Applied uint64 `json:"applied"` // index of the last command that its state machine has applied
}

func (p voterProgress) stored() uint64  { return p.Stored }
func (p voterProgress) applied() uint64 { return p.Applied }

// serveProgress responds without waiting for the disk, the state machine or Raft's main goroutine.
func (n *Node) serveProgress(_ context.Context, body []byte) ([]byte, error) {
	if string(body) != n.cfg.NodeID {
		return nil, errOtherNode
	}
	p := voterProgress{Leads: n.leadership.load().won != 0, Stored: min(n.raft.LastIndex(), n.log.Written())}
	p.Applied, _ = n.sm.Applied()
	return json.Marshal(p)
}

// decodeProgress decodes the result of callProgress. After an error, the progress is zero.
func decodeProgress(response []byte, err error) (voterProgress, error) {
	if err != nil {
		return voterProgress{}, err
	}
	var p voterProgress
	if err := json.Unmarshal(response, &p); err != nil {
		return voterProgress{}, fmt.Errorf("decode progress: %w", err)
	}
	return p, nil
}

// askLeads asks the leader of v whether it still leads. A response alone does not show that, because it may come from a restarted
// process. An older release cannot tell, so its response counts as a confirmation.
func (n *Node) askLeads(ctx context.Context, v *leadership) (bool, error) {
	p, err := decodeProgress(n.network.Call(ctx, v.forward.addr(), callProgress, []byte(v.leader)))
	if refused, ok := errors.AsType[*wire.PeerError](err); ok && refused.Code == wire.CodeNoHandler {
		_, err = n.network.Call(ctx, v.forward.addr(), callTerm, []byte(v.leader)) // fails if another server is at that address
		return err == nil, err
	}
	return p.Leads, err
}
