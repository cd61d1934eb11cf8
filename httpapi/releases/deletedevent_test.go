package releases_test

import (
	"strings"
	"testing"
)

// Neither readers nor rows depend on the events of a deleted stream if the projection is keyed by stream.
func TestRelease_IgnoresUnconvertibleEventOfDeletedStream(t *testing.T) {
	wholeCents := strings.Replace(scaled, `"schema":{}`, `"schema":{"properties":{"amount":{"type":"integer"}}}`, 1)
	withBank(t, func(t *testing.T, b bank) {
		b.define("sums", `{"init":{"sum":0},"when":{"Deposited":"{'sum': state.sum + event.data.amount}"}}`)
		b.Post("/v1/streams/account-2/events", `{"type":"Deposited","data":{"amount":1.005}}`).Check(t, 201)
		release := releaseOf(second("Deposited", wholeCents))
		b.expectRefused(release, 422, "cannot be converted")

		b.Do("DELETE", "/v1/streams/account-2", "").Check(t, 200)
		b.Post("/v1/releases", release).Check(t, 202, `"live"`)
	})
}
