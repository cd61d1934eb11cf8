package removal

import (
	"strings"
	"testing"
	"time"

	"cairn/client/api"
)

func TestStatement(t *testing.T) {
	e := api.Erasure{ID: "e-1", Position: 7, Events: 2, Reason: "request 17", By: "ann\nnode-1: no", Caller: "officer", Tag: "customer:9",
		Nodes: []api.ErasureNode{{Node: "n1", Gone: true}, {Node: "n2"}, {Node: "n3", Error: "it is away"}}}
	e.Nodes[1].Archive = &api.ErasureArchive{Place: "/b/log-1", Gone: true, Earlier: &[]api.ErasureEarlier{
		{Place: "/b/log-0", Reason: "another\ncluster", Common: 5, Last: 9}, {Place: "/b/log-9", Gone: true, Common: 3, Last: 3},
	}}
	said := attestationText("log-1", &e, time.Now())
	for _, want := range []string{"log log-1\n", "\nerasure e-1\n", "position 7\n", "\nevents 2\n", "\ntag \"customer:9\"\n", "\nreason \"request 17\"\n",
		`by "ann\nnode-1: no"`, "\ncaller \"officer\"\n", "\nn1: no file has the payloads\n", "\nn2: not done\n", "\nn3: not known\n",
		"/b/log-0 of another log, as n2 sees it: not done: \"another\\ncluster\"\n", "/b/log-0: not covered are its events after position 5,",
		"/b/log-9 of another log, as n2 sees it: no file has the payloads\n"} {
		if !strings.Contains(said, want) {
			t.Errorf("the statement lacks %q:\n%s", want, said)
		}
	}
	if strings.Contains(said, "/b/log-9: not covered") {
		t.Errorf("the statement names events that are not there:\n%s", said)
	}
	if isWipedFromArchives(e.Nodes[1].Archive) {
		t.Error("it is called gone, although the archive of an earlier log has it")
	}
}
