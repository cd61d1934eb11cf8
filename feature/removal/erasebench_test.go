package removal_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

// BenchmarkErasureBehindDeletion appends 1,000 events per iteration, and deletes every 20th. Once their removal from disk is
// permitted, it times the erasure of one other event during ten appends per second. Use a fixed count, such as -benchtime 2000x.
func BenchmarkErasureBehindDeletion(b *testing.B) {
	w := startWithDefaults(b)
	person := func(int) string { return "person-1" }
	appendTo(b, w, 1, person, []byte(`{"name":"Secretia"}`))
	for b.Loop() {
		data := fmt.Appendf(nil, `{"amount":%d,"text":"%0100d"}`, rand.Int(), 0)
		appendTo(b, w, 1000, func(i int) string { return fmt.Sprint("s-", i%20) }, data)
	}
	if status := nodetest.Ask(b, w, "DELETE", "/v1/streams/s-0", "", nil); status >= 300 {
		b.Fatalf("delete the stream: status %d", status)
	}
	eventually.True(b, "the wipe permit", func() bool { return w.Machine().Deletions().AnyWipeable() })

	startTime := time.Now()
	var erasure api.Erasure
	if status := nodetest.Ask(b, w, "POST", "/v1/erasures", `{"stream":"person-1","reason":"test"}`, &erasure); status >= 300 {
		b.Fatalf("erase the event: status %d", status)
	}
	for tick := time.Tick(100 * time.Millisecond); !w.Parts().Eraser.LocalProgress(erasure.Position).Gone; <-tick {
		appendTo(b, w, 1, func(int) string { return "s-1" }, []byte("{}"))
		if time.Since(startTime) > 5*time.Minute {
			b.Fatal("the erasure did not complete within five minutes")
		}
	}
	b.ReportMetric(time.Since(startTime).Seconds(), "s-until-erased")
}
