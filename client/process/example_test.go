package process_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
)

func callAirline(context.Context) (string, error) { return "14A", nil }

func send(seat string) func(context.Context, *process.Step) (string, error) {
	return func(context.Context, *process.Step) (string, error) { return "ticket for " + seat, nil }
}

func book(p *process.Process) error {
	seat, err := process.DoOnce(p, "SeatBooked", func(ctx context.Context, _ *process.Step) (string, error) {
		return callAirline(ctx)
	})
	if err != nil {
		return err
	}
	_, err = process.Do(p, "TicketSent", send(seat))
	return err
}

func ExampleTest() {
	flights, err := process.NewTest(process.Definition{Name: "book", Key: "flight", Begins: "FlightChosen", Run: book, Strict: true})
	if err == nil {
		err = flights.Append(event.Event{Type: "FlightChosen", Tags: []string{"flight:7"}})
	}
	for _, e := range flights.Events("book-7") {
		if !strings.HasPrefix(e.Type, "book.") { // skip the runtime's bookkeeping events
			fmt.Println(e.Type, string(e.Data))
		}
	}
	if err != nil {
		fmt.Println(err)
	}
	// Output:
	// SeatBooked "14A"
	// TicketSent "ticket for 14A"
}

func expire(p *process.Process) error {
	if p.Named("payment").WaitFor(15*time.Minute, "HoldPaid") != nil {
		return nil
	}
	_, err := process.Decide(p, "HoldChecked", client.Decider[bool]{
		Streams: []string{p.Begun.Stream},
		Fold: func(ended *bool, e *event.Event) error {
			*ended = *ended || e.Type == "HoldPaid" || e.Type == "HoldExpired"
			return nil
		},
		Decide: func(ended *bool) ([]event.Event, error) {
			if *ended {
				return nil, nil
			}
			return []event.Event{{Type: "HoldExpired"}}, nil
		},
	})
	return err
}

func ExampleDecide() {
	holds, err := process.NewTest(process.Definition{Name: "expire", Key: "hold", Begins: "HoldPlaced", Hears: []string{"HoldPaid"}, Run: expire, Strict: true})
	if err != nil {
		fmt.Println(err)
		return
	}
	err = holds.Append(
		event.Event{Stream: "hold-1", Type: "HoldPlaced", Tags: []string{"hold:1"}},
		event.Event{Stream: "hold-2", Type: "HoldPlaced", Tags: []string{"hold:2"}},
		event.Event{Stream: "hold-2", Type: "HoldPaid"}, // without the tag, the wait misses it like a payment at the deadline
	)
	if err := errors.Join(err, holds.Advance(time.Hour)); err != nil {
		fmt.Println(err)
	}
	for _, e := range append(holds.Events("hold-1"), holds.Events("hold-2")...) {
		fmt.Println(e.Stream, e.Type)
	}
	// Output:
	// hold-1 HoldPlaced
	// hold-1 HoldExpired
	// hold-2 HoldPlaced
	// hold-2 HoldPaid
}
