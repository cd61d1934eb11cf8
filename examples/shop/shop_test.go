package main

import (
	"io"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"cairn/client/process"
	"cairn/event"
)

// These workflow tests run in memory and in virtual time.
func TestFulfil(t *testing.T) {
	paid, cancelled := about("PaymentReceived", "{}"), about("OrderCancelled", "{}")
	for _, test := range []struct {
		name  string
		total string
		then  []event.Event // appended before the payment deadline
		want  string
	}{
		{"paid", "1000", []event.Event{paid}, "StockReserved DepositCharged OrderShipped"},
		{"not paid", "1000", nil, "StockReserved DepositCharged DepositRefunded StockReleased"},
		{"cancelled", "1000", []event.Event{cancelled, paid}, "StockReserved DepositCharged DepositRefunded StockReleased"},
		{"the card is blocked", "130", []event.Event{paid}, "StockReserved StockReleased"},
	} {
		t.Run(test.name, func(t *testing.T) {
			provider := &bank{log: io.Discard}
			address := httptest.NewServer(provider)
			defer address.Close()
			s := &shop{address.URL, 15 * time.Minute}
			orders, err := process.NewTest(s.orders())
			if err != nil {
				t.Fatal(err)
			}
			orders.Crash = func(string) bool { return true } // each step therefore runs twice
			if err := orders.Append(append([]event.Event{about("OrderPlaced", `{"total":`+test.total+`}`)}, test.then...)...); err != nil {
				t.Fatal(err)
			}
			if err := orders.Advance(15 * time.Minute); err != nil {
				t.Fatal(err)
			}
			var did []string
			for _, e := range orders.Events("fulfil-7") {
				if !strings.HasPrefix(e.Type, "fulfil.") {
					did = append(did, e.Type)
				}
			}
			if got := strings.Join(did, " "); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
			if want := strings.Count(test.want, "Deposit") + strings.Count(test.want, "Shipped"); len(provider.receipts) != want {
				t.Errorf("the bank did %d things, want %d", len(provider.receipts), want)
			}
		})
	}
}

func about(typ, data string) event.Event {
	return event.Event{Type: typ, Tags: []string{"order:7"}, Data: []byte(data)}
}

func TestNotPaid(t *testing.T) {
	provider := &bank{log: io.Discard}
	address := httptest.NewServer(provider)
	defer address.Close()
	orders, err := process.NewTest((&shop{address.URL, 15 * time.Minute}).orders())
	if err != nil {
		t.Fatal(err)
	}
	orders.Crash = func(step string) bool { return true }
	if err := orders.Append(event.Event{Type: "OrderPlaced", Tags: []string{"order:7"}, Data: []byte(`{"total":1000}`)}); err != nil {
		t.Fatal(err)
	}
	if err := orders.Advance(15 * time.Minute); err != nil {
		t.Fatal(err)
	}
	if len(provider.receipts) != 2 {
		t.Errorf("got receipts %v, want a charge and its refund", provider.receipts)
	}
}

// All Go code in docs/processes.md and docs/testing.md is compiled: here, or in the example of the package.
func TestDocument(t *testing.T) {
	var code strings.Builder
	for _, file := range []string{"order.go", "shop_test.go", "../../client/process/example_test.go"} {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		code.Write(b)
	}
	page, err := os.ReadFile("../../docs/processes.md")
	if err != nil {
		t.Fatal(err)
	}
	tests, err := os.ReadFile("../../docs/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(page)+string(tests), "```go\n")[1:]
	for _, block := range blocks {
		if block, _, _ = strings.Cut(block, "```"); !strings.Contains(code.String(), block) {
			t.Errorf("this code in docs/processes.md or docs/testing.md is not compiled:\n%s", block)
		}
	}
	if len(blocks) < 4 {
		t.Errorf("%d pieces of code were found", len(blocks))
	}
}
