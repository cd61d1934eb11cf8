package request

import (
	"testing"
	"testing/synctest"

	"cairn/feature/usage"
)

// A caller that waits for a large allocation does not block smaller ones that fit.
func TestBudget_Waiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Budget{usage.NewPool(usage.Memory, 1<<20), new(usage.Holder)}
		first, waits, other := b.NewBuffer(), b.NewBuffer(), b.NewBuffer()
		if err := first.Grow(512 << 10); err != nil {
			t.Fatal(err)
		}
		got := make(chan error)
		go func() { got <- waits.GrowWithin(t.Context(), 900<<10) }()
		synctest.Wait()
		if err := other.Grow(64 << 10); err != nil {
			t.Errorf("while somebody waits: %v", err)
		}
		first.Release()
		if err := <-got; err != nil {
			t.Errorf("who waited: %v", err)
		}
	})
}
