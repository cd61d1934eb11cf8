package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"

	"cairn/bench/shop"
)

const eventType = "ItemAdded"

// cart is the state of a stream. The data of each event begin with the number of their cart and with their version, so an event
// that is missing, doubled or of another stream shows.
type cart struct {
	number, items int
	isOrder       bool // the stream is an order of package shop, so its events update the read models
}

func (c *cart) stream() string {
	if c.isOrder {
		return shop.Key(c.number)
	}
	return "cart-" + strconv.Itoa(c.number)
}

func (c *cart) eventType() string {
	if c.isOrder {
		return shop.EventType
	}
	return eventType
}

// appendBeginning appends how the data of the next event begin.
func (c *cart) appendBeginning(dst []byte) []byte {
	dst = strconv.AppendInt(append(dst, `{"cart":`...), int64(c.number), 10)
	dst = strconv.AppendInt(append(dst, `,"item":`...), int64(c.items+1), 10)
	return append(dst, ',')
}

// add checks the next event, and counts it.
func (c *cart) add(version uint64, data []byte) error {
	var room [64]byte
	if version != uint64(c.items+1) || !bytes.HasPrefix(data, c.appendBeginning(room[:0])) || !bytes.HasSuffix(data, []byte(`"}`)) {
		return fmt.Errorf("event %d of %s has version %d and the data %s", c.items+1, c.stream(), version, data)
	}
	c.items++
	return nil
}

// next returns the data of the next event.
func (c *cart) next(items []string) []byte {
	item := items[rand.N(len(items))]
	return append(c.appendBeginning(make([]byte, 0, 64+len(item))), item...)
}
