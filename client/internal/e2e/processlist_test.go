package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// processRow is a row of the workflow projection that feature/process/DESIGN.md describes.
type processRow struct {
	Begun, Since time.Time
	Steps        int
	Did          []string
	Failure      string
	Waiting      *struct {
		ID    string
		For   []string
		Until *time.Time
	}
	Doing *struct{ ID, Step string }
}

// The workflow projection lists each unfinished workflow with its completed steps and its current wait.
func TestDefine_List(t *testing.T) {
	_, c := newProcessNode(t)
	crash := startProcessWorker(t, c, definition(func(p *process.Process) error {
		for range 12 {
			if _, err := process.Do(p, "Counted", emptyStep); err != nil {
				return err
			}
		}
		_, _ = process.Do(p, "DepositCharged", func(context.Context, *process.Step) (string, error) {
			return "", process.Failure("the card is blocked")
		})
		p.WaitFor(time.Hour, "PaymentReceived", "OrderCancelled")
		p.Wait("PaymentReceived")
		if _, err := process.DoOnce(p, "Booked", func(context.Context, *process.Step) (any, error) { return nil, fmt.Errorf("no answer") }); err != nil {
			return err
		}
		return nil
	}))
	list := func(order int) (r processRow) {
		t.Helper()
		found, err := c.Row(t.Context(), "fulfil", fmt.Sprint("fulfil-", order), client.StateOptions{})
		if client.IsNotFound(err) {
			return r
		}
		if err != nil || found.Failed != nil {
			t.Fatal(err, found.Failed)
		}
		if err := json.Unmarshal(found.State, &r); err != nil {
			t.Fatal(err)
		}
		return r
	}
	counted := strings.Repeat("Counted ", 12)
	appendOrderEvent(t, c, 7, "OrderPlaced")
	awaitProcess(t, c, 7, "Begun "+counted+"Failed Waiting")
	eventually.True(t, "the list is live", func() bool { // Define waits only one second for activation
		_, err := c.Row(t.Context(), "fulfil", "fulfil-7", client.StateOptions{})
		return err == nil
	})
	r := list(7)
	if r.Steps != 13 || len(r.Did) != 10 || r.Did[8] != "Counted" || r.Did[9] != "DepositCharged" || r.Failure != "the card is blocked" || r.Doing != nil {
		t.Errorf("what it did: %+v", r)
	}
	if w := r.Waiting; w == nil || strings.Join(w.For, " ") != "PaymentReceived OrderCancelled" || w.Until == nil || w.Until.Sub(r.Begun) < time.Hour || r.Since.Before(r.Begun) {
		t.Errorf("what it waits for: %+v", r)
	}

	// An operator's wake-up times out the wait and cancels its timer.
	woken := clienttest.OrderEvent("fulfil.Woken")
	woken.ID = r.Waiting.ID
	if _, err := c.Append(t.Context(), "fulfil", []event.Event{woken}); err != nil {
		t.Fatal(err)
	}
	awaitProcess(t, c, 7, "Begun "+counted+"Failed Waiting Waited Waiting")
	if r = list(7); r.Waiting == nil || r.Waiting.Until != nil {
		t.Errorf("a wait without a limit: %+v", r.Waiting)
	}
	for timer := range c.Timers(t.Context()) {
		t.Errorf("a timer is left: %+v", timer)
	}

	appendOrderEvent(t, c, 7, "PaymentReceived")
	awaitProcess(t, c, 7, "Begun "+counted+"Failed Waiting Waited Waiting Waited Started")
	if r = list(7); r.Doing == nil || r.Doing.Step != "Booked" || r.Waiting != nil {
		t.Errorf("nobody knows whether a step was done: %+v", r)
	}
	eventually.True(t, "the process needs a person", func() bool {
		for parked, err := range c.Parked(t.Context(), "fulfil") {
			return err == nil && parked.Key == "order:7" && strings.Contains(parked.Reason, "nobody knows whether Booked has happened: no answer")
		}
		return false
	})
	crash()
	if _, err := c.Append(t.Context(), "fulfil-7", []event.Event{{Type: "fulfil.Ended", Data: []byte("{}")}}); err != nil {
		t.Fatal(err)
	}
	if r = list(7); r.Steps != 0 {
		t.Errorf("it has ended: %+v", r)
	}
}
