package main

import (
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/internal/testutil/eventually"
)

// rekeyJob replaces the definition of the workflow "job" with one whose key is "job", and which receives the earlier events.
func (n *processNode) rekeyJob() {
	n.t.Helper()
	if err := n.client.DeleteGroup(n.t.Context(), "job"); err != nil {
		n.t.Fatal(err)
	}
	definition := client.GroupDefinition{Match: []byte(`{"types":["Opened","job.Woken"]}`), Key: "tag:job", Start: "beginning"}
	if _, err := n.client.DefineGroup(n.t.Context(), "job", definition); err != nil {
		n.t.Fatal(err)
	}
	n.says("workflow define job --begins Opened --key job")
}

// expectExportedWakeups checks the number of wake-ups in acme's export, and that the export does not mention globex.
func (n *processNode) expectExportedWakeups(want int) {
	n.t.Helper()
	exported, _ := n.succeeds(n.t, "", "export", "--tenant", "acme.")
	if got := strings.Count(exported, `"job.Woken"`); got != want || strings.Contains(exported, "globex") {
		n.t.Errorf("got %d wake-ups, want only the %d of acme:\n%s", got, want, exported)
	}
}

func TestExport_UnprefixedOmitsErasedCommandsOfOthers(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("workflow define job --begins Opened --key visit")
	n.add("acme.job-7", "Opened", "visit:7", "job:7")
	n.add("globex.visit-4", "Opened", "visit:globex.4", "job:7")
	n.says("workflow cancel job visit:7 --reason why")
	n.says("workflow cancel job visit:globex.4 --reason why")
	n.rekeyJob()
	n.expectExportedWakeups(1)

	n.says("erase --stream job --reason r --yes")
	n.expectExportedWakeups(1)
}

// An erased cancellation stays in effect, so a tag that identifies no workflow must not keep it out of the export.
func TestExport_ErasedCommandsWithOrdinaryTags(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("workflow define job --begins Opened --key visit")
	for _, tag := range []string{"visit:7", "visit:acme.8"} {
		n.add("acme.visit", "Opened", tag, "customer:42")
		n.says("workflow cancel job " + tag + " --reason why")
	}
	n.says("erase --stream job --reason r --yes")
	n.expectExportedWakeups(2)
}

// An application's own wake-up does not record its recipient. Its ordinary tag may have the ID of another tenant's workflow.
func TestExport_OmitsDirectWakeupsOfOthers(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("workflow define job --begins Opened --key visit")
	n.add("acme.visit", "Opened", "visit:7", "floor:7")
	n.says("workflow end job visit:7") // stores a Begun event with both tags
	n.add("job", "job.Woken", "visit:7", "floor:7")
	n.add("job", "job.Woken", "visit:globex.8", "floor:7")
	n.expectExportedWakeups(1)
}

// Only the key of its own time decides which workflow a wake-up is for.
func TestExport_DirectWakeupWithRetiredKey(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("workflow define job --begins Opened --key visit")
	n.rekeyJob()
	n.add("acme.visit", "Opened", "job:acme.7")
	n.add("job", "job.Woken", "job:acme.7", "visit:42")
	n.expectExportedWakeups(1)
}

// An import copies no definitions, so the key of an imported wake-up is unknown.
func TestExport_ErasedWakeupBeforeFirstDefinition(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.add("acme.visit", "Opened", "job:acme.7")
	n.add("job", "job.Woken", "job:acme.7")
	n.add("job", "job.Woken", "job:acme.7", "visit:globex.4")
	n.says("erase --stream job --reason r --yes")
	n.says("workflow define job --begins Opened --key job")
	n.expectExportedWakeups(1)
}

// A timeout has only the tag that identified its workflow at the time. So has a command after an untagged history event.
func TestOffboard_WakeupsWithOnlyEarlierKey(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	stop := n.work(process.Definition{Name: "job", Key: "visit", Begins: "Opened", Hears: []string{"Done"}, Run: func(p *process.Process) error {
		p.WaitFor(time.Hour, "Done")
		return nil
	}})
	ids := map[string]string{"acme": "7", "globex": "8"}
	for tenant, id := range ids {
		n.add(tenant+".visit", "Opened", "visit:"+id, "job:"+id, "floor:7")
		n.soon("workflow list job", "visit:"+id, "waits for Done")
	}
	stop()
	ownTimer, otherTimer := n.timer("visit:7"), n.timer("visit:8")
	n.says("workflow cancel job visit:8 --reason SECRET-globex") // has floor:7, which resembles a tag of acme's workflow
	for tenant, id := range ids {
		n.add("job-"+id, "Noted")
		n.says("workflow cancel job visit:" + id + " --reason SECRET-" + tenant)
	}
	n.rekeyJob()
	eventually.True(t, "the node to wake both workflows of the recreated group", func() bool {
		return strings.Count(n.says("export"), `"id":"moved/`) == len(ids)
	})
	n.expectExportedWakeups(2) // the cancellation and that wake-up

	n.says("offboard acme. --reason r --yes")
	exported := n.says("export")
	n.expectNo(exported, "SECRET-acme")
	if got := strings.Count(exported, "SECRET-globex"); got != 2 {
		t.Errorf("globex has %d reasons, want 2", got)
	}
	timers := n.says("timer list")
	n.expect(timers, ownTimer, "erased")
	n.expect(timers, otherTimer, "job.Woken")
}

// A command before Begun copies the tags of the pending start event. If it lacks the current tag, it was for another start event.
func TestOffboard_CancelBeforeBegunUnderEarlierKey(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.says("workflow define job --begins Opened --key visit")
	n.add("acme.visit-7", "Opened", "visit:7", "job:7")
	n.add("globex.visit-8", "Opened", "visit:8")
	n.add("acme.visit-8", "Opened", "visit:8", "job:8")
	n.says("workflow cancel job visit:7 --reason SECRET-acme")
	n.says("workflow cancel job visit:8 --reason SECRET-globex")
	n.rekeyJob()
	n.expectExportedWakeups(1)
	n.says("workflow end job job:8") // stores a Begun event with both tags
	n.expectExportedWakeups(1)

	n.says("offboard acme. --reason r --yes")
	exported := n.says("export")
	n.expectNo(exported, "SECRET-acme")
	n.expect(exported, "SECRET-globex")
}
