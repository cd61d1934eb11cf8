package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cairn/client"
	"cairn/client/api"
	"cairn/jepsen-lite/history"
)

// stopOrder cancels or ends the process of the last order that this client has placed.
func (a *Actor) stopOrder(ctx context.Context, node int) {
	if a.order == 0 {
		return
	}
	command := []string{api.CommandCancel, api.CommandCancel, api.CommandEnd}[a.rng.IntN(3)]
	record := &history.Process{Tag: fmt.Sprintf("order:%d", a.order), Command: command}
	op := a.begin(node)
	answer, err := a.of.clients[node].TellProcess(ctx, orderGroup, record.Command, api.ProcessCommand{Process: record.Tag, Reason: "the customer has called"})
	op.Process = record
	record.Answer = answer.Done
	a.order = 0
	a.end(op, err)
}

// watchSteps returns a function that records the steps of a worker that starts now. The worker calls it concurrently.
func (a *Actor) watchSteps(node int) func(tag string) func(step string) {
	recorder := a.of.opts.Recorder
	workerStart := recorder.Now()
	return func(tag string) func(string) {
		run := int(a.of.runs.Add(1))
		return func(step string) {
			now := recorder.Now()
			recorder.Op(history.Op{
				Client: a.number, Workload: a.workload, Node: a.of.opts.Nodes[node].Name, Start: now, End: now, Outcome: history.OK,
				Process: &history.Process{Tag: tag, Step: step, Run: run, Worker: workerStart},
			})
		}
	}
}

// helpOrders acts as an operator who resolves the parked events of cancelled or ended workflows. It returns their number.
func helpOrders(ctx context.Context, c *client.Client) (helped int, err error) {
	cancelled, err := c.ProcessCancellations(ctx, orderGroup)
	if err != nil && !client.IsNotFound(err) { // an older node
		return 0, err
	}
	for parked, err := range c.Parked(ctx, orderGroup) {
		if err != nil {
			return 0, err
		}
		ended, unresolvedKey, err := readOrder(ctx, c, parked.Key, parked.Reason)
		if err != nil {
			return 0, err
		}

		action := api.CommandRetry
		command := api.ProcessCommand{Process: parked.Key}
		isCancelled := slices.ContainsFunc(cancelled, func(c api.ProcessCancellation) bool { return c.Process == parked.Key })
		switch {
		case !isCancelled && !ended:
			continue
		case ended || unresolvedKey == "": // no step has an unknown outcome
			action = api.CommandEnd
		default: // perform the step manually, with its idempotency key
			command.Result = []byte(strconv.Quote(unresolvedKey))
		}
		if _, err := c.TellProcess(ctx, orderGroup, action, command); err != nil && !client.IsConflict(err) && !client.IsNotFound(err) {
			return 0, err
		}
		helped++
	}
	return helped, nil
}

// readOrder reports whether a workflow has ended, and returns the key of the step in reason if its outcome is still unknown.
func readOrder(ctx context.Context, c *client.Client, tag, reason string) (ended bool, unresolvedKey string, err error) {
	for e, err := range c.AllOfStream(ctx, orderGroup+"-"+strings.TrimPrefix(tag, "order:"), client.ReadOptions{}) {
		if err != nil && !client.IsNotFound(err) {
			return false, "", err
		}
		var started struct{ ID, Step string }
		switch {
		case e.Type == orderGroup+".Ended":
			ended = true
		case e.Type == orderGroup+".Started" && json.Unmarshal(e.Data, &started) == nil && strings.Contains(reason, " "+started.Step):
			unresolvedKey = started.ID
		case e.ID == unresolvedKey:
			unresolvedKey = ""
		}
	}
	return ended, unresolvedKey, nil
}
