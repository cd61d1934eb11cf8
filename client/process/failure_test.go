package process

import (
	"testing"

	"cairn/client/api"
)

// A worker in Go that shares processes with one in Python or TypeScript gets the message without the classes.
func TestFailure_OfAnotherLanguage(t *testing.T) {
	for stored, want := range map[string]Failure{
		"blocked [class shop.CardDeclined, shop.PaymentFailure]": "blocked",
		"no seat [class of service] is free":                     "no seat [class of service] is free",
	} {
		if _, err := decode[any](nil, &api.ProcessOutcome{Failure: &stored}); err != want {
			t.Errorf("got %q, want %q", err, want)
		}
	}
}
