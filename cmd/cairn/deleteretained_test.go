package main

import (
	"strings"
	"testing"

	"cairn/event"
)

// Every dry run of a deletion names the fields that would stay on disk.
func TestDelete_NamesRetainedFields(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.Add(event.Event{Stream: "order-7", Type: "Placed", Data: []byte(`{"customer":{"country":"NO","name":"Ann"},"note":"hello"}`)})
	f.ok(t, `{"name":"countries","key":"event.data.customer.country","when":{"Placed":"{'n': 1}"}}`, "projection", "apply", "-f", "-")
	for _, command := range []string{"delete order-7", "delete --prefix order-", "expire order --after 30d"} {
		out := f.ok(t, "", append(strings.Fields(command), "--dry-run", "-o", "text")...)
		if !strings.Contains(out, "countries: data.customer\n") || !strings.Contains(out, "cairn erase") {
			t.Errorf("%s --dry-run prints %q, want the field data.customer and a pointer to erasure", command, out)
		}
	}
}
