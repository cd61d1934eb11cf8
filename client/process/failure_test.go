package process

import (
	"testing"

	"cairn/client/api"
)

// A Go worker strips the exception classes from a failure that a Python or TypeScript worker has stored.
func TestFailure_FromAnotherLanguage(t *testing.T) {
	for stored, want := range map[string]Failure{
		"blocked [class shop.CardDeclined, shop.PaymentFailure]": "blocked",
		"no seat [class of service] is free":                     "no seat [class of service] is free",
	} {
		if _, err := decode[any](nil, &api.ProcessOutcome{Failure: &stored}); err != want {
			t.Errorf("got %q, want %q", err, want)
		}
	}
}
