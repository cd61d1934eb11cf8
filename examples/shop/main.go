// Command shop fulfils orders with a durable workflow (saga): it reserves stock, charges a deposit, waits for payment
// and ships. If a step fails, it compensates the completed steps. You can run any number of instances and kill them at
// any time.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"cairn/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "shop:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdout io.Writer) error {
	flags := flag.NewFlagSet("shop", flag.ContinueOnError)
	nodes := flags.String("node", "http://127.0.0.1:7070", "comma-separated node addresses")
	address := flags.String("bank", "http://127.0.0.1:8080", "address of the bank")
	wait := flags.Duration("wait", 15*time.Minute, "how long an order waits for its payment")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.Arg(0) == "bank" { // run the simulated bank instead
		s := &http.Server{Addr: strings.TrimPrefix(*address, "http://"), Handler: &bank{log: stdout}}
		context.AfterFunc(ctx, func() { _ = s.Close() })
		return s.ListenAndServe()
	}
	c, err := client.New(client.Config{Nodes: strings.Split(*nodes, ","), Token: os.Getenv("CAIRN_TOKEN")})
	if err != nil {
		return err
	}
	defer c.Close()
	orders := (&shop{*address, *wait}).orders()
	if err := orders.Define(ctx, c); err != nil { // only orders placed after this start a workflow
		return err
	}
	fmt.Fprintln(stdout, "the shop takes orders")
	return orders.Work(ctx, c, client.WorkOptions{Parallel: 20, Failed: func(d *client.Delivery, err error) {
		fmt.Fprintf(stdout, "%s: %v\n", d.Key, err)
	}})
}
