package e2e

import (
	"fmt"
	"testing"

	"cairn/client/process"
	"cairn/internal/testutil/eventually"
)

// A workflow that waits for an event type while the type is renamed receives the event under either name, without
// pinning a schema version.
func TestProcess_RenamedType(t *testing.T) {
	for _, unnamed := range []int{0, 1} {
		for _, heard := range []string{"Paid", "Received"} {
			for _, appended := range []string{"Paid", "Received"} {
				t.Run(fmt.Sprint(unnamed, heard, appended), func(t *testing.T) {
					renameDuringWait(t, unnamed, heard, appended)
				})
			}
		}
	}
}

func renameDuringWait(t *testing.T, unnamed int, heard, appended string) {
	_, c := newProcessNode(t)
	results := make(chan string, 10)
	work := func(hears string, wantResults int, types ...string) {
		d := process.Definition{Name: "ship", Key: "order", Begins: "Placed", Hears: []string{hears}, Run: func(p *process.Process) error {
			first, second := p.Wait(hears), p.Wait(hears)
			results <- fmt.Sprintf("%s %d, %s %d", first.Type, first.Version, second.Type, second.Version)
			return nil
		}}
		stop := startProcessWorker(t, c, d)
		for _, typ := range types {
			appendOrderEvent(t, c, 1, typ)
		}
		eventually.True(t, "the result of the workflow", func() bool { return len(results) >= wantResults })
		eventually.True(t, "all events are acknowledged", func() bool {
			g, err := c.Group(t.Context(), d.Name)
			return err == nil && g.First == 0
		})
		stop()
	}
	work("Paid", 0, "Placed", "Paid")
	rename := fmt.Sprintf(`{"schema":{},"upcast":"data","renamed":"Received","unnamed":%d,"examples":[{"old":{},"new":{}}]}`, unnamed)
	for i, body := range []string{`{"schema":{}}`, rename} {
		if _, err := c.RegisterSchema(t.Context(), "Paid", uint32(i+1), []byte(body)); err != nil {
			t.Fatal(err)
		}
	}
	work(heard, 1, appended)
	if got, want := <-results, fmt.Sprintf("%s 2, %[1]s 3", heard); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
