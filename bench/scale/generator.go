package main

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"

	"cairn/bench/measure"
)

const (
	batchEvents  = 100 // events per append
	streamEvents = 10  // events per stream, on average
	newStreams   = batchEvents / streamEvents
	streamGap    = 20 // appends from one event of an open stream to the next
	expiring     = 3  // one stream in this many is a session, which expires
	regions      = 20
	perCustomer  = 4 // streams per customer

	hundreds    = 20  // streams of 100 events for each step
	hundredSize = 100 // events in each of those streams

	products  = 4096 // distinct products
	eventSize = 256  // bytes of an item
)

// generator produces appends that add items to carts. Append n is the same in every run. It is safe for concurrent use.
type generator struct {
	steps  []int    // events at each step
	items  []string // JSON suffix for each product
	sorted int      // number of appends, from the first, whose IDs ascend
}

func newGenerator(steps []int) *generator {
	return &generator{steps: steps, items: measure.Products(products, eventSize-len(appendLine(nil, 0)))}
}

// shrink reduces each product to its SKU, which leaves 61 bytes of data per event.
func (g *generator) shrink() {
	for i, item := range g.items {
		sku, _, _ := strings.Cut(item, ",")
		g.items[i] = sku + "}"
	}
}

// appendLine appends the first fields of an item: its ID and quantity.
func appendLine(dst []byte, h uint64) []byte {
	dst = appendHex(append(dst, `{"line":"`...), h, 16)
	return append(dst, `","quantity":`+string('1'+byte(h%5))+`,`...)
}

// appendHex appends the low digits of n.
func appendHex(dst []byte, n uint64, digits int) []byte {
	for shift := 4 * (digits - 1); shift >= 0; shift -= 4 {
		dst = append(dst, "0123456789abcdef"[n>>shift&15])
	}
	return dst
}

// appendUUID appends a version 4 UUID. Random IDs are the most expensive kind to deduplicate.
func appendUUID(dst []byte, a, b uint64) []byte {
	dst = appendHex(dst, a>>32, 8)
	dst = append(dst, '-')
	dst = appendHex(dst, a>>16, 4)
	dst = append(dst, "-4"...) // the version
	dst = appendHex(dst, a, 3)
	dst = append(dst, "-a"...) // the variant
	dst = appendHex(dst, b>>48, 3)
	dst = append(dst, '-')
	return appendHex(dst, b, 12)
}

// batch encodes the body of append n into dst, overwriting its contents.
func (g *generator) batch(dst []byte, n int) []byte {
	dst = append(dst[:0], `{"events":[`...)
	slot := 0
	for step, events := range g.steps {
		for _, i := range dueHundreds(n, events) {
			dst = appendHundred(append(dst, `{"stream":"`...), step, i)
			dst = appendHundred(append(dst, `","type":"ItemAdded","tags":["customer:`...), step, i)
			dst = g.end(dst, n, mix(uint64(n), uint64(slot)))
			slot++
		}
	}
	for ; slot < batchEvents; slot++ {
		h := mix(uint64(n), uint64(slot))
		stream, typ := streamOf(n, slot, h)
		category := "cart-"
		if stream%expiring == expiring-1 {
			category = "session-"
		}
		dst = strconv.AppendInt(append(append(dst, `{"stream":"`...), category...), int64(stream), 10)
		dst = append(append(dst, `","type":"`...), typ...)
		dst = strconv.AppendInt(append(dst, `","tags":["customer:`...), int64(stream/perCustomer), 10)
		dst = g.end(dst, n, h)
	}
	dst[len(dst)-1] = ']'
	return append(dst, '}')
}

// streamOf returns the stream and the type of an event of append n. Each stream receives nine events, streamGap appends
// apart. The remaining tenth of the events go to random carts of any age.
func streamOf(n, slot int, h uint64) (stream int, typ string) {
	age := (batchEvents - 1 - slot) / newStreams
	opened := n - age*streamGap
	stream = opened*newStreams + slot%newStreams
	switch {
	case age == streamEvents-1 || opened < 0:
		return int(h%uint64((n+1)*newStreams)) / expiring * expiring, "ItemAdded"
	case age == 0:
		return stream, "Opened"
	case age == streamEvents-2:
		return stream, "Closed"
	}
	return stream, "ItemAdded"
}

// single returns the body of an append of one new event.
func (g *generator) single() []byte {
	body := g.end([]byte(`{"events":[{"stream":"single","type":"ItemAdded","tags":["customer:measured`), math.MaxInt, rand.Uint64())
	body[len(body)-1] = ']' // replaces the trailing comma
	return append(body, '}')
}

// idStart returns the first half of the ID of an event in append n. The sorted appends divide the range of all IDs among
// them. They leave an index that is as evenly filled as with random IDs, but the node need not search it for duplicates.
func (g *generator) idStart(n int, random uint64) uint64 {
	if n >= g.sorted {
		return random
	}
	share := math.MaxUint64 / uint64(g.sorted)
	return uint64(n)*share + random%share
}

// end appends what follows the first tag of an event in append n, and a comma.
func (g *generator) end(dst []byte, n int, h uint64) []byte {
	dst = strconv.AppendUint(append(dst, `","region:`...), h>>32%regions, 10)
	dst = appendUUID(append(dst, `"],"id":"`...), g.idStart(n, mix(h, 2)), mix(h, 3))
	dst = appendLine(append(dst, `","data":`...), mix(h, 1))
	return append(append(dst, g.items[h>>8%products]...), "},"...)
}

// appendHundred appends the name of a 100-event stream, which also names its customer.
func appendHundred(dst []byte, step, i int) []byte {
	dst = strconv.AppendInt(append(dst, "hundred-"...), int64(step), 10)
	return strconv.AppendInt(append(dst, '-'), int64(i), 10)
}

// dueHundreds returns which streams of 100 events of a step have an event in
// append n. Their events are spread evenly from the first append to the step.
func dueHundreds(n, events int) []int {
	batches, all := events/batchEvents, hundreds*hundredSize
	if n >= batches {
		return nil
	}
	var due []int
	for k := (n*all + batches - 1) / batches; k*batches < (n+1)*all; k++ {
		due = append(due, k%hundreds)
	}
	return due
}

// mix is a hash of two numbers (the finalizer of splitmix64).
func mix(a, b uint64) uint64 {
	x := a*0x9e3779b97f4a7c15 + b*0xd1342543de82ef95 + 1
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
