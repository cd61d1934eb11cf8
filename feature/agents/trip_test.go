package agents

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"cairn/event"
	"cairn/internal/testutil/testbin"
)

// Three scripted agents plan a trip. Each runs its own 'cairn mcp' process, so they share only the log.
func TestTrip(t *testing.T) {
	cairn := filepath.Join(t.TempDir(), "cairn")
	if err := testbin.Cairn(cairn); err != nil {
		t.Fatal(err)
	}
	n := board(t, node(t))
	start := func() (*agent, *exec.Cmd) {
		program := exec.Command(cairn, "mcp", "--node", n.URL, "--append", "trip", "--append", "room-*", "--append", "task-*")
		a := connect(t, &mcp.CommandTransport{Command: program})
		t.Cleanup(func() { _ = a.Close() }) // Close fails for the agent that is killed
		return a, program
	}
	ada, _ := start()
	alan, alans := start()
	grace, _ := start()
	tell := func(a *agent, name, looked, because string, events ...any) string {
		args := arguments{"as": name, "looked_at": looked, "events": events}
		if because != "" {
			args["because"] = because
		}
		return a.ask("append_events", args)
	}
	happened := func(stream, typ string) arguments { return arguments{"stream": stream, "type": typ} }
	positionOf := func(answer string) string {
		found := regexp.MustCompile(`^Appended at positions? (\d+)`).FindStringSubmatch(answer)
		if found == nil {
			t.Fatal(answer)
		}
		return found[1]
	}

	planned := tell(ada, "Ada", value(t, ada.ask("find_events", arguments{"stream": "trip"}), "looked_at"), "", happened("trip", "TripPlanned"))
	trip, matter := positionOf(planned), value(t, planned, "correlation_id")
	tell(ada, "Ada", value(t, planned, "looked_at"), trip, happened("room-sea", "RoomOffered"), happened("room-garden", "RoomOffered"))

	// Two agents book the same room. The loser sees the conflict and books another.
	var both sync.WaitGroup
	refusals := make(chan string, 2)
	seen := value(t, alan.ask("find_events", arguments{"stream": "room-*"}), "looked_at") // Grace uses the same read position
	for name, a := range map[string]*agent{"Alan": alan, "Grace": grace} {
		both.Go(func() {
			answer := tell(a, name, seen, trip, happened("room-sea", "RoomBooked"))
			if !strings.HasPrefix(answer, "Appended") {
				refusals <- answer
				tell(a, name, value(t, answer, "looked_at"), trip, happened("room-garden", "RoomBooked"))
			}
		})
	}
	both.Wait()

	// Alan takes a task, and is killed. Grace finishes it.
	tell(ada, "Ada", "1", trip, happened("task-train", "TaskAdded"))
	if taken := alan.ask("take_work", arguments{"as": "Alan", "group": "agents", "wait": 20}); !strings.Contains(taken, "task-train@1") {
		t.Fatal(taken)
	}
	if err := alans.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	taken := grace.ask("take_work", arguments{"as": "Grace", "group": "agents", "wait": 20})
	grace.ask("settle_work", arguments{"as": "Grace", "delivery": value(t, taken, "delivery"), "result": "done", "events": []any{happened("task-train", "TaskCompleted")}})

	// Grace withdraws an incorrect fact. Both events remain in the log.
	noted := tell(grace, "Grace", value(t, grace.ask("find_events", arguments{"stream": "trip"}), "looked_at"), trip, happened("trip", "FactNoted"))
	wrong := positionOf(noted)
	undone := happened("trip", "FactWithdrawn")
	undone["undoes"] = wrong
	tell(grace, "Grace", value(t, noted, "looked_at"), wrong, undone)

	found := make(map[string]int)
	for _, e := range n.All() {
		if !event.IsSystem(e.Stream) && e.CorrelationID == matter {
			found[e.Stream+" "+e.Type]++
		}
	}
	for _, what := range []string{"trip TripPlanned", "room-sea RoomBooked", "room-garden RoomBooked", "task-train TaskCompleted", "trip FactWithdrawn"} {
		if found[what] != 1 {
			t.Errorf("%s happened %d times", what, found[what])
		}
	}
	if len(refusals) != 1 || !strings.Contains(<-refusals, "room-sea@2 RoomBooked") {
		t.Error("nobody read that another agent was faster")
	}
}
