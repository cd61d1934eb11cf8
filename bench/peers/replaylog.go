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
	saleSize = 335 // bytes of data in each event

	// Every third stream belongs to guestCategory, which the last job expires.
	guestCategory = "guest"
	orderCategory = "order"
)

// sale is an event of the replay jobs. Its exported fields are those of its data that some read model needs.
type sale struct {
	stream  string
	version int
	product int // selects the rest of the data

	Region   string    `json:"region"`   // one of 50, and the same for all sales of a customer
	Customer string    `json:"customer"` // has five streams
	Line     string    `json:"line"`     // unique, except that every twentieth event of a stream repeats the previous one
	Shelves  [2]string `json:"shelves"`
	Cost     int64     `json:"cost"`
	Quantity int64     `json:"quantity"`
	Tax      int64     `json:"tax"`
}

// replayLog generates the events of the replay jobs. They are the same for every store, and in every iteration.
type replayLog struct {
	events, streams int
}

// versions returns the length of the longest stream.
func (l replayLog) versions() int { return (l.events + l.streams - 1) / l.streams }

// pastVersion is the version that the streams have at the past position, which is about four fifths into the log.
func (l replayLog) pastVersion() int { return max(l.versions()*4/5, 1) }

// pass yields one version of the streams in random order, so the events of a stream are far apart in the log.
func (l replayLog) pass(version int) iter.Seq[*sale] {
	return func(yield func(*sale) bool) {
		random := rand.New(rand.NewPCG(5, uint64(version)))
		remaining := l.events - (version-1)*l.streams
		for _, number := range random.Perm(min(l.streams, remaining)) {
			if !yield(newSale(random, number, version)) {
				return
			}
		}
	}
}

func newSale(random *rand.Rand, number, version int) *sale {
	category := orderCategory
	if number%3 == 0 {
		category = guestCategory
	}
	customer := number / 5
	line := uint64(number)<<32 | uint64(version-version/20)
	const scatter = 0x9e3779b97f4a7c15 // odd, so different lines stay different
	return &sale{
		stream:   category + "-" + strconv.Itoa(number),
		version:  version,
		product:  random.Int(),
		Region:   "region-" + strconv.Itoa(customer%50),
		Customer: "c" + strconv.Itoa(customer),
		Line:     strconv.FormatUint(line*scatter, 16),
		Shelves:  [2]string{"a" + strconv.Itoa(random.IntN(250)), "b" + strconv.Itoa(random.IntN(250))},
		Cost:     1 + random.Int64N(9999),
		Quantity: 1 + random.Int64N(5),
		Tax:      random.Int64N(999),
	}
}

// batches yields the encoded events of a pass.
func (l replayLog) batches(version int) iter.Seq[[]cartEvent] {
	return func(yield func([]cartEvent) bool) {
		products := measure.Products(min(l.streams, 4096), saleSize)
		for sales := range slices.Chunk(slices.Collect(l.pass(version)), fillBatch) {
			batch := make([]cartEvent, len(sales))
			for i, s := range sales {
				batch[i] = cartEvent{s.stream, version, s.encode(products[s.product%len(products)])}
			}
			if !yield(batch) {
				return
			}
		}
	}
}

// encode returns saleSize bytes of JSON. It shortens the description with which the product ends.
func (s *sale) encode(product string) []byte {
	const end = `"}`
	data := fmt.Appendf(nil, `{"line":%q,"customer":%q,"region":%q,"shelves":[%q,%q],"quantity":%d,"tax":%d,"cost":%d,%s`,
		s.Line, s.Customer, s.Region, s.Shelves[0], s.Shelves[1], s.Quantity, s.Tax, s.Cost, product)
	return append(data[:saleSize-len(end)], end...)
}
