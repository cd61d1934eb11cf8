package main

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"

	"cairn/bench/measure"
)

const (
	cartEvents = 20 // of each aged stream
	cartType   = "ItemAdded"
	// productSize gives the data of an event about 256 bytes.
	productSize = 195
	// fillBatch is how many events one request of the filling has.
	fillBatch = 1000
)

// cartEvent is an event of an aged store. bench/caller checks how its data begin.
type cartEvent struct {
	stream  string
	version int
	data    []byte
}

// carts makes the events of an aged store, the same for every store. One goroutine at a time may use it.
type carts struct {
	random   *rand.Rand
	products []string
}

func newCarts() *carts {
	return &carts{rand.New(rand.NewPCG(3, 4)), measure.Products(4096, productSize)}
}

// item returns the data of an event after their beginning.
func (c *carts) item() string {
	return fmt.Sprintf(`"line":"%016x","quantity":%d,%s`, c.random.Uint64(), 1+c.random.IntN(5), c.products[c.random.IntN(len(c.products))])
}

func (c *carts) event(cart, version int) cartEvent {
	return cartEvent{"cart-" + strconv.Itoa(cart), version, fmt.Appendf(nil, `{"cart":%d,"item":%d,%s`, cart, version, c.item())}
}

// pass yields one version of so many streams, in batches. The order of the streams is another one each time. So the events of a stream
// lie far apart, and have other neighbours everywhere.
func (c *carts) pass(streams, version int) iter.Seq[[]cartEvent] {
	return func(yield func([]cartEvent) bool) {
		for numbers := range slices.Chunk(c.random.Perm(streams), fillBatch) {
			batch := make([]cartEvent, len(numbers))
			for i, cart := range numbers {
				batch[i] = c.event(cart, version)
			}
			if !yield(batch) {
				return
			}
		}
	}
}
