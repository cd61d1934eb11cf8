package process_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
)

// BenchmarkSteps runs 100 concurrent workflows of ten steps each, in the cluster that CAIRN_NODES names:
//
//	go test ./client/process -run '^$' -bench Steps -benchtime 1000x
func BenchmarkSteps(b *testing.B) {
	nodes := os.Getenv("CAIRN_NODES")
	if nodes == "" {
		b.Skip("CAIRN_NODES names no cluster")
	}
	c, err := client.New(client.Config{Nodes: strings.Split(nodes, ",")})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	const steps = 10
	var ended atomic.Int64
	name := "b" + event.NewID()[24:]
	d := process.Definition{Name: name, Key: name, Begins: "Wished" + name, Run: func(p *process.Process) error {
		for i := range steps {
			if _, err := process.Do(p, fmt.Sprint("Step", i), func(context.Context, *process.Step) (int, error) { return i, nil }); err != nil {
				return err
			}
		}
		if ended.Add(1) == int64(b.N) {
			stop()
		}
		return nil
	}}
	if err := d.Define(ctx, c); err != nil {
		b.Fatal(err)
	}
	for i := range b.N {
		if _, err := c.Append(ctx, "wishes", []event.Event{{Type: d.Begins, Tags: []string{fmt.Sprint(name, ":", i)}}}); err != nil {
			b.Fatal(err)
		}
	}
	b.ResetTimer()
	if err := d.Work(ctx, c, client.WorkOptions{Parallel: 100}); ended.Load() < int64(b.N) {
		b.Fatal(err)
	}
	b.ReportMetric(float64(steps*b.N)/b.Elapsed().Seconds(), "steps/s")
}
