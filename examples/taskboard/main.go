// Command taskboard is a multi-tenant board of tasks for agents that share a budget. README.md explains it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cairn/client"
)

const usage = `Usage: taskboard [FLAGS] COMMAND

  setup              define the projection and the tenant's consumer group
  fund AMOUNT        add to the budget
  add ID COST TITLE  put a task on the board
  withdraw ID        take a task off the board, even while an agent works on it
  list [TEXT]        show the first tasks whose titles contain TEXT
  work AGENT         work on tasks until Ctrl-C
  refund AGENT       compensate all claims of an agent
  serve              serve the live page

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
	node := flags.String("node", "http://127.0.0.1:7010", "address of a node")
	tenant := flags.String("tenant", "acme", "ID of the tenant")
	listen := flags.String("listen", "127.0.0.1:8080", "address of the live page")
	pace := flags.Duration("pace", time.Second, "how long an agent works on a task")
	flags.Usage = func() {
		fmt.Fprintln(flags.Output(), usage)
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	if !strings.Contains(*node, "://") {
		*node = "http://" + *node
	}
	c, err := client.New(client.Config{Nodes: []string{*node}, Token: os.Getenv("CAIRN_TOKEN"), RecordDecisions: true})
	if err != nil {
		return err
	}
	defer c.Close()
	b, err := newBoard(c, *tenant)
	if err != nil {
		return err
	}
	switch name, n := flags.Arg(0), flags.NArg(); {
	case name == "setup" && n == 1:
		return b.setUp(ctx)
	case name == "fund" && n == 2:
		amount, err := parseAmount(flags.Arg(1))
		if err != nil {
			return err
		}
		return b.fund(ctx, amount)
	case name == "add" && n == 4:
		cost, err := parseAmount(flags.Arg(2))
		if err != nil {
			return err
		}
		return b.add(ctx, flags.Arg(1), cost, flags.Arg(3))
	case name == "withdraw" && n == 2:
		return b.withdraw(ctx, flags.Arg(1))
	case name == "list" && n <= 2:
		return list(ctx, b, flags.Arg(1), stdout)
	case name == "work" && n == 2:
		return b.work(ctx, flags.Arg(1), *pace, stdout)
	case name == "refund" && n == 2:
		return b.refund(ctx, flags.Arg(1))
	case name == "serve" && n == 1:
		return serve(ctx, c, *node, *listen, stdout)
	}
	return errors.New("no such command; -help lists them")
}

func parseAmount(text string) (int, error) {
	amount, err := strconv.Atoi(text)
	if err != nil || amount < 1 || amount > 1e9 {
		return 0, fmt.Errorf("amount %q: use a whole number from 1 to 1,000,000,000", text)
	}
	return amount, nil
}

func list(ctx context.Context, b board, text string, stdout io.Writer) error {
	found, err := b.search(ctx, text, "")
	if err != nil {
		return err
	}
	for _, row := range found.Rows {
		fmt.Fprintf(stdout, "%s %s\n", row.Key, row.State)
	}
	total := strconv.Itoa(found.Count)
	if found.CountCapped {
		total += "+"
	}
	_, err = fmt.Fprintf(stdout, "%d of %s\n", len(found.Rows), total)
	return err
}
