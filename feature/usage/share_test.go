package usage

import "testing"

// fill takes single units until the pool refuses, and returns their number.
func fill(p *Pool, h *Holder) (taken int64) {
	for p.Take(h, 1) {
		taken++
	}
	return taken
}

func TestPool_EachHolderLeavesRoomForTheNext(t *testing.T) {
	const limit = 8192
	p := NewPool(Calls, limit)
	for i, want := range []int64{limit, 910, 101, 11, 1} {
		if got := fill(p, new(Holder)); got != want {
			t.Errorf("holder %d took %d, want %d", i+1, got, want)
		}
	}
	if got, most := p.Load(), int64(limit+Reserve(limit)); got > most {
		t.Errorf("total = %d, want at most %d", got, most)
	}
}

// The holder that came first does not keep its advantage, even if it always asks first.
func TestPool_BusyHoldersConverge(t *testing.T) {
	const limit = 800
	p := NewPool(Calls, limit)
	var first, second Holder
	large, small := fill(p, &first), fill(p, &second)
	for range limit {
		p.Release(&first, 1)
		large += fill(p, &first) - 1
		small += fill(p, &second)
	}
	if large+small < limit || large-small > limitPerReserve+1 {
		t.Errorf("shares = %d and %d, want nearly equal ones that add up to at least %d", large, small, limit)
	}
}

func TestPool_SmallReserve(t *testing.T) {
	p := NewPoolWithReserve(Connections, 3072, 128)
	for i, want := range []int64{3072, 113, 13, 1} {
		if got := fill(p, new(Holder)); got != want {
			t.Errorf("holder %d took %d, want %d", i+1, got, want)
		}
	}
}
