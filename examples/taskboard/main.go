// Command taskboard is a board of tasks for any number of agents. Each task is completed once. If an agent
// crashes, another one gets its task.
package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/examples/internal/define"
)

//go:embed task.yaml
var taskYAML []byte

const usage = `Usage: taskboard [FLAGS] COMMAND

  add ID TITLE  put a task on the board
  list          all tasks
  work NAME     work on tasks until Ctrl-C

Flags:`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, "taskboard:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	flags := flag.NewFlagSet("taskboard", flag.ContinueOnError)
	node := flags.String("node", "http://127.0.0.1:7070", "address of a node")
	pace := flags.Duration("pace", time.Second, "how long an agent works on a task")
	flags.Usage = func() {
		fmt.Fprintln(flags.Output(), usage)
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	c, err := client.New(client.Config{Nodes: []string{*node}})
	if err != nil {
		return err
	}
	defer c.Close()
	if err := define.Apply(ctx, c, taskYAML); err != nil {
		return err
	}
	switch name, n := flags.Arg(0), flags.NArg(); {
	case name == "add" && n == 3:
		title, err := json.Marshal(map[string]string{"title": flags.Arg(2)})
		if err != nil {
			return err
		}
		_, err = c.Append(ctx, "task-"+flags.Arg(1), []event.Event{{Type: "TaskAdded", Data: title}})
		return err
	case name == "list" && n == 1:
		for row, err := range c.Rows(ctx, "task", client.RowsOptions{}) {
			if err != nil {
				return err
			}
			fmt.Fprintf(stdout, "%s %s\n", row.Key, row.State)
		}
		return nil
	case name == "work" && n == 2:
		return work(ctx, c, flags.Arg(1), *pace, stdout)
	}
	return errors.New("no such command; -help lists them")
}

// agents is the consumer group that leases each task to one agent. It redelivers the task if the lease is not renewed
// for 5 s.
var agents = client.GroupDefinition{Match: []byte(`{"types":["TaskAdded"]}`), Start: "beginning", Lease: "5s"}

// work completes tasks until ctx is cancelled.
func work(ctx context.Context, c *client.Client, name string, pace time.Duration, stdout io.Writer) error {
	by, err := json.Marshal(map[string]string{"by": name})
	if err != nil {
		return err
	}
	if _, err := c.DefineGroup(ctx, "agents", agents); err != nil {
		return err
	}
	return c.Work(ctx, "agents", func(ctx context.Context, d *client.Delivery) error {
		fmt.Fprintf(stdout, "%s: %s %s, attempt %d\n", name, d.Key, d.Event.Data, d.Attempt)
		select {
		case <-time.After(pace): // simulate work
		case <-ctx.Done(): // the lease was lost, or the agent is stopping
			return context.Cause(ctx)
		}
		_, err := c.Append(ctx, d.Event.Stream, []event.Event{{Type: "TaskCompleted", Data: by}}, client.Settles(d))
		return err
	}, client.WorkOptions{Worker: name})
}
