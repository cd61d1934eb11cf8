package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/api"
)

func TestArchiveText_UsesClusterTime(t *testing.T) {
	now := time.Now().Add(time.Hour)
	s := client.Cluster{Size: 3, Time: now, Archive: &api.Archive{Restorable: now.Add(-5 * time.Second)}}
	if text := archiveText(&s); !strings.HasSuffix(text, " can be restored, 5s ago\n") {
		t.Errorf("the status says %q", text)
	}
}

func TestCertificateText(t *testing.T) {
	now := time.Date(2030, 6, 15, 12, 0, 0, 0, time.Local)
	text := certificateText(&client.Cluster{Time: now, Members: []client.Member{
		{ID: "plain"}, {ID: "fine", CertificateExpires: now.AddDate(0, 0, 15)},
		{ID: "soon", CertificateExpires: now.AddDate(0, 0, 13)}, {ID: "over", CertificateExpires: now.Add(-time.Second)},
	}})
	if strings.Count(text, "\n") != 2 {
		t.Errorf("status = %q, want warnings about two nodes", text)
	}
	for _, want := range []string{"of soon, or its CA, expires at 2030-06-28", "of over, or its CA, has expired at 2030-06-15"} {
		if !strings.Contains(text, want) {
			t.Errorf("status = %q, want it to contain %q", text, want)
		}
	}
}

// The health line reports the cluster's fault tolerance and its dead members.
func TestCluster_Health(t *testing.T) {
	for _, c := range []struct {
		roles          string // per member: V is a voter, L is low on space, S is a spare; lower case is dead
		size, survives int
		want           string
	}{
		{"", 0, 0, "no cluster yet"},
		{"VVV", 3, 1, "3 of 3 voters alive: the cluster survives 1 failure"},
		{"VVVVVs", 5, 2, "5 of 5 voters alive: the cluster survives 2 failures"},
		{"VvVS", 3, 0, "2 of 3 voters alive: one more failure stops the cluster; dead: n1"},
		{"VVS", 0, 0, "2 of 2 voters alive: one more failure stops the cluster"},
		{"VVV", 5, 1, "3 of 3 voters alive: the cluster survives 1 failure; it should have 5 voters"},
		{"Vvv", 3, 0, "1 of 3 voters alive: too few to write; dead: n1, n2"},
		{"VVL", 3, 0, "3 of 3 voters alive, 2 with free disk space: one more failure stops the cluster"},
		{"VLv", 3, 0, "2 of 3 voters alive, 1 with free disk space: too few to write; dead: n2"},
	} {
		s := client.Cluster{Size: c.size, Survives: c.survives}
		for i, r := range c.roles {
			role := "voter"
			if strings.ContainsRune("Ss", r) {
				role = "non-voter"
			}
			disk := &client.Disk{State: "ok"}
			if r == 'L' {
				disk.State = "low"
			}
			s.Members = append(s.Members, client.Member{ID: fmt.Sprint("n", i), Role: role, Alive: r < 'a', Disk: disk})
		}
		if got := healthText(&s); got != c.want {
			t.Errorf("%s: %s, want %s", c.roles, got, c.want)
		}
	}
}

func TestCluster_Clocks(t *testing.T) {
	s := client.Cluster{TimeAhead: 7200, Members: []client.Member{{ID: "n1"}, {ID: "n2", ClockOff: -90.4}, {ID: "n3", ClockOff: 5}}}
	want := "the clock of n2 is 1m30s behind\nthe clock of n3 is 5s ahead\n" +
		"the newest event's time is 2h0m0s ahead of the clocks; until they reach it, event times advance at half speed, and leases of workers last up to twice as long\n"
	if got := clockText(&s); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := clockText(&client.Cluster{Members: s.Members[:1]}); got != "" {
		t.Errorf("all is well: %q", got)
	}
}

// The status explains why no cluster has formed, and why members do not respond.
func TestCluster_Reasons(t *testing.T) {
	s := client.Cluster{Reason: "1 of 3 nodes is here", Members: []client.Member{{ID: "n1", Role: "non-voter"}, {ID: "n2", Role: "non-voter", Error: "x509: certificate has expired"}}}
	if got := healthText(&s); got != "no cluster yet: 1 of 3 nodes is here" {
		t.Errorf("got %q", got)
	}
	if got := silentText(&s); got != "n2 does not respond: x509: certificate has expired\n" {
		t.Errorf("got %q", got)
	}
}

func TestCluster_Disks(t *testing.T) {
	disk := func(state string) *client.Disk { return &client.Disk{Free: 40 << 20, Reserve: 100 << 20, State: state} }
	s := client.Cluster{DiskFull: true, Members: []client.Member{{ID: "n1", Disk: disk("full")}, {ID: "n2", Disk: disk("ok")}, {ID: "n3"}}}
	want := "the disk of n1 is full: 40.0 MiB free, 100.0 MiB are reserved\nappends are rejected until there is free space: too few voters have any\n"
	if got := diskText(&s); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := diskText(&client.Cluster{Members: s.Members[1:]}); got != "" {
		t.Errorf("all is well: %q", got)
	}
}

// The status shows the progress of a secret rotation, and the nodes that it waits for.
func TestCluster_Secrets(t *testing.T) {
	for want, u := range map[string]*client.SecretUse{
		"": {InUse: "a"},
		"secret a is in use; b replaces it when these nodes have it: n1, n2\n":                {InUse: "a", Next: "b", WaitsFor: []string{"n1", "n2"}},
		"secret b is in use; the old one stays valid until these nodes use the new one: n1\n": {InUse: "b", Former: true, WaitsFor: []string{"n1"}},
		"secret b is in use; the old one stays valid for some seconds\n":                      {InUse: "b", Former: true},
		"not encrypted before cluster version 3: traffic to n1, n3\n":                         {InUse: "a", Plain: []string{"n1", "n3"}},
	} {
		if got := secretText(&client.Cluster{Secret: u}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := secretText(&client.Cluster{}); got != "" {
		t.Errorf("without a secret: %q", got)
	}
}

func TestCluster_PendingUpgrade(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)
	for want, u := range map[string]*client.Upgrade{
		"": nil,
		"cluster version 2; version 3 follows at 2026-01-02 03:04:05\n":                                                     {Version: 3, At: at},
		"cluster version 2, held until 'cairn cluster upgrade'\n":                                                           {Version: 3, Held: true},
		"cluster version 2; version 3 waits until these nodes run and support it: n1, n2\n":                                 {Version: 3, WaitsFor: []string{"n1", "n2"}},
		"cluster version 2, held until 'cairn cluster upgrade'; version 3 waits until these nodes run and support it: n1\n": {Version: 3, Held: true, WaitsFor: []string{"n1"}},
	} {
		if got := upgradeText(&client.Cluster{ClusterVersion: 2, Upgrade: u}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	const want = "cluster version 2, held until 'cairn cluster upgrade'\n"
	if got := upgradeText(&client.Cluster{ClusterVersion: 2, UpgradeHeld: true}); got != want {
		t.Errorf("a hold before any node is upgraded: got %q, want %q", got, want)
	}
}

func TestCluster_Problems(t *testing.T) {
	voter := client.Member{Role: "voter", Alive: true}
	s := client.Cluster{
		Leader: "n1", Term: 2, Members: []client.Member{voter, voter, voter},
		Problems:     []client.ClusterProblem{{Kind: "link", Detail: "calls from n2 to n3 fail"}},
		FailingTasks: []api.FailingTask{{Node: "n2", Task: "timers", Since: time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)}},
	}
	want := `3 of 3 voters alive: one more failure stops the cluster
problem (link): calls from n2 to n3 fail
the timers task of n2 has been failing since 2026-01-02 03:04:05: see the node's log output
`
	if got := healthText(&s) + "\n" + problemText(&s); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s.Leader = ""
	if got := healthText(&s); got != "3 of 3 voters alive: this node has no leader" {
		t.Errorf("without a leader: %s", got)
	}
}

func TestCluster_Damaged(t *testing.T) {
	s := client.Cluster{Members: []client.Member{{Alive: true}, {Alive: true}, {ID: "n3", Error: "a file is damaged", Repair: "a file is damaged"}}}
	want := "2 of 3 voters alive: one more failure stops the cluster; damaged: n3\nn3: a file is damaged\n"
	if got := healthText(&s) + "\n" + silentText(&s); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCluster_Zones(t *testing.T) {
	for want, z := range map[string]*api.Zones{
		"": nil,
		"zones: the cluster survives the loss of any one zone; the leader zone is a\n": {SurvivesLoss: true, LeaderZone: "a"},
		"zones: the loss of a or b stops the cluster\nwhy\n":                           {Critical: []string{"a", "b"}, LeaderZone: "c", Notice: "why"},
		"zones: the cluster may not survive the loss of a zone; without -zone: n3\n":   {Unassigned: []string{"n3"}},
	} {
		if got := zoneText(z); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
