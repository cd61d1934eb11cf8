package main

import (
	"context"
	"fmt"
	"os"

	"cairn/bench/turn"
)

func main() {
	if err := turn.Serve(context.Background(), os.Stdin, os.Stdout, prepare); err != nil {
		fmt.Fprintf(os.Stderr, "bench-caller: %v\n", err)
		os.Exit(1)
	}
}

func prepare(ctx context.Context, o *turn.Order) (turn.Work, error) {
	switch o.Work {
	case "follow":
		return prepareFollowers(ctx, o)
	case "group", "workflow":
		return prepareHops(ctx, o)
	case turn.Command, turn.Row, turn.Page, turn.Mix:
		return prepareOrders(ctx, o)
	case turn.Job, turn.Workflow:
		return prepareTasks(ctx, o)
	}
	return prepareCalls(ctx, o)
}
