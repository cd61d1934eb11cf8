package main

import (
	"archive/zip"
	"encoding/json"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"cairn/client"
	"cairn/cluster"
	"cairn/cmd/cairn/storage"
	"cairn/internal/testutil/testnode"
	"cairn/server/node"
)

// startNode starts a single-node cluster that advertises the given address, or its own if that is empty.
func startNode(t *testing.T, advertise string) (url string) {
	t.Helper()
	return startFirstOf(t, 1, advertise)
}

// startFirstOf starts one node of a cluster that forms once it has the expected number of nodes.
func startFirstOf(t *testing.T, expect int, advertise string) (url string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	url = "http://" + l.Addr().String()
	if advertise == "" {
		advertise = url
	}
	n, err := node.Start(t.Context(), node.Options{
		Dir: filepath.Join(t.TempDir(), "data"), ID: "n1", Logger: slog.New(slog.DiscardHandler), OnFatal: func(err error) { t.Error(err) }, Listener: l,
		Cluster: cluster.Config{Members: cluster.Members{
			HTTP: advertise, Raft: cluster.Endpoint{Bind: "127.0.0.1:0"}, Gossip: cluster.Endpoint{Bind: "127.0.0.1:0"}, Expect: expect,
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
	})
	return url
}

// A node advertises an address that is unreachable or belongs to another cluster. No command may act on the other cluster.
func TestMembers_WrongAdvertisedAddress(t *testing.T) {
	other := startNode(t, "")
	state := func(url string) (s client.Cluster) {
		t.Helper()
		_, out, errs := runAt(t, url, "", "cluster", "status", "--pin")
		if err := json.Unmarshal([]byte(out), &s); err != nil {
			t.Fatal(out, errs, err)
		}
		return s
	}
	if code, _, errs := runAt(t, other, "", "append", "orders", "--type", "Placed"); code != 0 { // ensures that the other cluster has created its log
		t.Fatal(errs)
	}
	for name, advertised := range map[string]string{"another cluster": other, "nobody": "http://" + testnode.FreeAddress(t)} {
		t.Run(name, func(t *testing.T) {
			here := startNode(t, advertised)
			if code, _, errs := runAt(t, here, "", "append", "orders", "--type", "Placed"); code != 0 {
				t.Fatal(errs)
			}
			want, before := state(here), state(other)

			var saved storage.BackupResult
			code, out, errs := runAt(t, here, "", "backup", filepath.Join(t.TempDir(), "backup"))
			if err := json.Unmarshal([]byte(out), &saved); code != 0 || err != nil || saved.Log != want.Log {
				t.Errorf("backup: exit %d, %s%s, want log %s", code, out, errs, want.Log)
			}
			known := filepath.Join(t.TempDir(), "known.json")
			code, out, errs = runAt(t, here, "", "verify", "--known", known, "--timeout", "1s")
			if code != 2 || !strings.Contains(errs, "name those that you can reach with --node and --pin") {
				t.Errorf("verify: exit %d, %s%s", code, out, errs)
			}
			if code, out, errs = runAt(t, here, "", "verify", "--known", known, "--pin", "-o", "text"); code != 0 || !strings.Contains(out, "n1: signed this root") {
				t.Errorf("verify --pin: exit %d, %s%s", code, out, errs)
			}
			runAt(t, here, "", "bench", "--seconds", "0.1", "--clients", "1", "--batch", "1")
			if now := state(other); now.Members[0].Applied != before.Members[0].Applied {
				t.Errorf("bench appended to the other cluster: it was at position %d, and is at %d", before.Members[0].Applied, now.Members[0].Applied)
			}
		})
	}
}

// Before a cluster has a log, its ID cannot tell the clusters apart.
func TestMembers_WrongAdvertisedAddressWithoutLog(t *testing.T) {
	other := startNode(t, "")
	if code, _, errs := runAt(t, other, "", "append", "theirs", "--type", "Placed"); code != 0 {
		t.Fatal(errs)
	}
	here := startFirstOf(t, 3, other)

	if code, out, _ := runAt(t, here, "", "append", "ours", "--type", "Placed", "--timeout", "1s"); code == 0 {
		t.Errorf("the append succeeded: %s", out)
	}
	if _, out, errs := runAt(t, other, "", "read", "--all"); !strings.Contains(out, "theirs") || strings.Contains(out, "ours") {
		t.Errorf("the other cluster has: %s%s", out, errs)
	}

	file := filepath.Join(t.TempDir(), "report.zip")
	runAt(t, here, "", "cluster", "report", file, "--seconds", "1")
	report, err := zip.OpenReader(file)
	if err != nil {
		t.Fatal(err)
	}
	defer report.Close()
	var status client.Cluster
	content, err := fs.ReadFile(report, "n1/status.json")
	if err != nil || json.Unmarshal(content, &status) != nil || status.Log != "" {
		t.Errorf("the report describes another node: %s, %v", content, err)
	}
}
