package main

import (
	"bytes"
	"context"
	"net"
	"runtime"
	"time"

	"cairn/bench/local"
)

// distant returns an address that leads to target with the round trip of -round-trip, until ctx is done.
func (s *settings) distant(ctx context.Context, target string) (string, error) {
	if s.roundTrip == 0 {
		return target, nil
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil { // the server is not running yet, and its peer will retry
				_ = near.Close()
				continue
			}
			go copyDelayed(far, near, s.roundTrip/2)
			go copyDelayed(near, far, s.roundTrip/2)
		}
	}()
	return listener.Addr().String(), nil
}

// copyDelayed delivers the bytes of src to dst after a delay, without limiting the bandwidth. It closes dst when src ends.
func copyDelayed(dst, src net.Conn, delay time.Duration) {
	type packet struct {
		received time.Time
		payload  []byte
	}
	inTransit := make(chan packet, 1024)
	defer close(inTransit)
	go func() {
		defer dst.Close()
		for p := range inTransit {
			local.SleepUntil(p.received.Add(delay))
			if _, err := dst.Write(p.payload); err != nil {
				_ = src.Close() // ends the loop below
			}
		}
	}()
	buffer := make([]byte, 64<<10)
	for {
		n, err := src.Read(buffer)
		if err != nil {
			return
		}
		inTransit <- packet{time.Now(), bytes.Clone(buffer[:n])}
	}
}

// separate puts each server of a store into a zone of its own, with the disk of -fsync.
func (s *settings) separate(ctx context.Context, c *agedCluster) error {
	if s.roundTrip+s.fsync > 0 {
		runtime.GOMAXPROCS(32) // a goroutine in SleepUntil keeps its processor from the others for a while
	}
	c.distant = map[string]string{}
	for _, n := range c.nodes {
		n.SyncDelay = s.fsync
		for _, address := range []string{n.Client, n.Peer} {
			distant, err := s.distant(ctx, address)
			if err != nil {
				return err
			}
			c.distant[address] = distant
		}
	}
	return nil
}
