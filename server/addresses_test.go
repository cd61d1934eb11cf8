package server

import (
	"slices"
	"testing"
)

func TestConfig_NormalizesAddresses(t *testing.T) {
	for given, host := range map[string]string{"[10.0.0.2]": "10.0.0.2", "[db1]": "db1", "[fd00::2]": "[fd00::2]", "db1": "db1"} {
		cmd, err := parseCommand([]string{
			"-secret-file", "/s", "-advertise", given, "-advertise-raft", given + ":1", "-advertise-http", "https://" + given + ":2", "-join", given + ":3",
		}, environment())
		if err != nil {
			t.Fatalf("host %s: %v", given, err)
		}
		c := cmd.config
		got := []string{c.Cluster.Raft.Advertise, c.HTTPURL(), c.Cluster.Join[0], c.Cluster.Gossip.Advertise}
		if want := []string{host + ":1", "https://" + host + ":2", host + ":3", host + ":7072"}; !slices.Equal(got, want) {
			t.Errorf("host %s: addresses = %q, want %q", given, got, want)
		}
	}
}
