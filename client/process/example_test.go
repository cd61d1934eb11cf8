package process_test

import (
	"context"
	"fmt"
	"strings"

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
	flights, err := process.NewTest(process.Definition{Name: "book", Key: "flight", Begins: "FlightChosen", Run: book})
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
