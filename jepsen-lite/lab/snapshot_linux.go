package lab

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
)

// Snapshot makes the node take a snapshot, which compacts its Raft log.
func (n *Node) Snapshot(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, n.URL()+"/v1/snapshots", nil)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if token := n.lab.Token(); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := web.Do(request)
	if err != nil {
		return fmt.Errorf("take a snapshot on %s: %w", n.Name(), err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		problem, _ := io.ReadAll(response.Body) // the status suffices
		return fmt.Errorf("take a snapshot on %s: %s: %s", n.Name(), response.Status, problem)
	}
	return nil
}

// Installs counts the snapshots that reached the Raft of any process of the node, and those of them that it installed.
func (n *Node) Installs() (received, installed int) {
	log, _ := os.ReadFile(n.LogFile()) // the file is missing before the first start
	count := func(message string) int { return bytes.Count(log, []byte(message)) }
	received = count("snapshot network transfer progress") + count("ignoring installSnapshot request with older term")
	return received, count("Installed remote snapshot")
}
