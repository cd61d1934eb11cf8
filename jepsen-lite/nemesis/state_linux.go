package nemesis

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/lab"
)

// clusterState is the cluster according to one node.
type clusterState struct {
	Log     string   `json:"log"`
	Members []member `json:"members"`
}

// member is a Raft server. Several servers can share a node ID or a machine.
type member struct {
	ID     string `json:"id"`
	Server string `json:"server"` // unique; "" = use ID
	HTTP   string `json:"http"`
	Role   string `json:"role"`
	Alive  bool   `json:"alive"`
}

func (m *member) votes() bool { return m.Role != "non-voter" }

// look requests the state of the cluster from a node.
func (w *World) look(ctx context.Context, n *lab.Node) (*clusterState, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL()+"/v1/cluster", nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+n.Token())
	answer, err := w.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responded with %s", name(n), answer.Status)
	}
	v := &clusterState{}
	if err := json.NewDecoder(answer.Body).Decode(v); err != nil {
		return nil, err
	}
	for i := range v.Members {
		v.Members[i].Server = cmp.Or(v.Members[i].Server, v.Members[i].ID)
	}
	return v, nil
}

// on returns the members whose HTTP address is url. There can be several if a machine has hosted several servers.
func (v *clusterState) on(url string) []member {
	var found []member
	for _, m := range v.Members {
		if m.HTTP == url {
			found = append(found, m)
		}
	}
	return found
}

// strange returns an error unless the voters are live servers at exactly these addresses.
func (v *clusterState) strange(urls []string) error {
	for _, url := range urls {
		if !slices.ContainsFunc(v.on(url), func(m member) bool { return m.Alive && m.votes() }) {
			return fmt.Errorf("no live voter at %s", url)
		}
	}
	for _, m := range v.Members {
		if m.votes() && !(m.Alive && slices.Contains(urls, m.HTTP)) {
			return fmt.Errorf("unexpected voter %s at %q, alive: %t", m.Server, m.HTTP, m.Alive)
		}
	}
	return nil
}

// whole waits until all nodes are ready and each of them reports exactly these nodes as voters, except for a standby.
func (w *World) whole(ctx context.Context) error {
	nodes := w.Lab.Nodes()
	if err := w.ready(ctx, time.Minute, nodes...); err != nil {
		return err
	}
	var urls []string
	for _, n := range nodes {
		if !slices.Contains(n.Command().Args, "-standby") {
			urls = append(urls, n.URL())
		}
	}
	return w.await(ctx, 30*time.Second, func() error {
		for _, n := range nodes {
			v, err := w.look(ctx, n)
			if err == nil {
				err = v.strange(urls)
			}
			if err != nil {
				return fmt.Errorf("as %s sees the cluster: %w", name(n), err)
			}
		}
		return nil
	})
}

// await retries try until it succeeds. It returns a *Find if try still fails after the timeout patience.
func (w *World) await(ctx context.Context, patience time.Duration, try func() error) error {
	ctx, cancel := w.Patience(ctx, patience)
	defer cancel()
	for {
		err := try()
		if err == nil {
			return nil
		}
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return found("still failing after %s: %v", patience, err)
		}
	}
}
