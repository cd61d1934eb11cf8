package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"cairn/bench/local"
	"cairn/client"
	"cairn/event"
)

func cairnHTTP() *contender {
	return &contender{
		name: "Cairn, plain HTTP/1.1", server: "cairn-node", arguments: cairnArguments, open: openCairnHTTP,
	}
}

func cairnClient() *contender {
	return &contender{
		name: "Cairn, its Go client", server: "cairn-node", arguments: cairnArguments, open: openCairnClient,
	}
}

// cairnBefore has the nodes of an earlier version. The Go client is the one that this program was built with.
func cairnBefore(bin string) []*contender {
	plain, own := cairnHTTP(), cairnClient()
	plain.name, plain.bin = "Cairn before, plain HTTP/1.1", bin
	own.name, own.bin = "Cairn before, today's Go client", bin
	return []*contender{plain, own}
}

func cairnArguments(n *local.Node, all []*local.Node) ([]string, error) {
	return n.Arguments(all), nil
}

const eventType = "FundsDeposited"

// dialCairn returns a client and the URL of the leader, once all nodes vote.
func dialCairn(ctx context.Context, all []*local.Node) (c *client.Client, leader string, err error) {
	var nodes []string
	for _, n := range all {
		nodes = append(nodes, n.Client)
	}
	return awaitCairn(ctx, all, client.Config{Nodes: nodes})
}

// awaitCairn is dialCairn for a client with any settings.
func awaitCairn(ctx context.Context, all []*local.Node, cfg client.Config) (c *client.Client, leader string, err error) {
	if c, err = client.New(cfg); err != nil {
		return nil, "", err
	}
	err = local.Await(ctx, startLimit, all, func(ctx context.Context) error {
		cluster, err := c.Discover(ctx)
		if err != nil {
			return err
		}
		if leader = cluster.LeaderHTTP(); leader == "" || cluster.Survives != (len(all)-1)/2 {
			return errors.New("not all nodes vote yet")
		}
		return nil
	})
	if err != nil {
		c.Close()
	}
	return c, leader, err
}

// cairnClientStore uses package client, as programs in Go do.
type cairnClientStore struct{ client *client.Client }

func openCairnClient(ctx context.Context, all []*local.Node, _ int) (store, error) {
	c, _, err := dialCairn(ctx, all)
	return &cairnClientStore{c}, err
}

func (s *cairnClientStore) add(ctx context.Context, stream string, events int) error {
	list := make([]event.Event, events)
	for i := range list {
		list[i] = event.Event{Type: eventType, Data: payload}
	}
	_, err := s.client.Append(ctx, stream, list)
	return err
}

func (s *cairnClientStore) read(ctx context.Context, events int) (n int, err error) {
	for e, err := range s.client.AllEvents(ctx, event.Filter{}, client.ReadOptions{Limit: events}) {
		if err != nil {
			return n, err
		}
		if len(e.Data) > 0 {
			n++
		}
	}
	return n, nil
}

func (s *cairnClientStore) close() { s.client.Close() }

// cairnHTTPStore uses net/http, as an example of any other program.
type cairnHTTPStore struct {
	leader string
	http   *http.Client
}

func openCairnHTTP(ctx context.Context, all []*local.Node, writers int) (store, error) {
	c, leader, err := dialCairn(ctx, all)
	if err != nil {
		return nil, err
	}
	c.Close()
	return &cairnHTTPStore{leader, &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: writers}}}, nil
}

const scanBuffer = 1 << 20

var oneEvent = `{"type":"` + eventType + `","data":` + string(payload) + `}`

func eventsBody(n int) io.Reader {
	if n == 1 {
		return strings.NewReader(oneEvent)
	}
	return strings.NewReader("[" + strings.Repeat(oneEvent+",", n-1) + oneEvent + "]")
}

func (s *cairnHTTPStore) add(ctx context.Context, stream string, events int) error {
	r, err := http.NewRequestWithContext(ctx, "POST", s.leader+"/v1/streams/"+stream+"/events", eventsBody(events))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := s.do(r, http.StatusCreated)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

func (s *cairnHTTPStore) read(ctx context.Context, events int) (n int, err error) {
	r, err := http.NewRequestWithContext(ctx, "GET", fmt.Sprintf("%s/v1/events?limit=%d", s.leader, events), nil)
	if err != nil {
		return 0, err
	}
	r.Header.Set("Accept", "application/x-ndjson")
	response, err := s.do(r, http.StatusOK)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	for lines := bufio.NewReaderSize(response.Body, scanBuffer); ; n++ {
		line, err := lines.ReadSlice('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 {
			return n, nil
		}
		if err != nil {
			return n, err
		}
	}
}

func (s *cairnHTTPStore) do(r *http.Request, want int) (*http.Response, error) {
	response, err := s.http.Do(r)
	if err == nil && response.StatusCode != want {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 1000)) // the status says enough
		response.Body.Close()
		err = fmt.Errorf("status %d: %s", response.StatusCode, text)
	}
	return response, err
}

func (s *cairnHTTPStore) close() { s.http.CloseIdleConnections() }
