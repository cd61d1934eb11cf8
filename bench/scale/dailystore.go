package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

const (
	ordersPerDay      = 50 // also the orders of one append
	ordersPerCustomer = 5
	trickleInterval   = 2 * time.Second
	dailyPoll         = 500 * time.Millisecond // long, because the requests count towards the node's cost
)

var dailyProjections = [][2]string{
	{"orders", `{"match":{"category":"order"},"when":{"Placed":"{'note': event.data.note}"}}`},
	{"customers", `{"match":{"category":"order"},"key":"event.tags[0]","init":{"n":0},"when":{"Placed":"{'n': state.n + 1}"},"indexes":{"n":["n"]}}`},
	{"days", `{"match":{"types":["Placed","Opened"]},"key":"event.data.day","init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`},
	{"sessions", `{"match":{"category":"session"},"when":{"Opened":"{'day': event.data.day}"}}`},
}

// dailyStore is a store in daily use, on one node. It is not safe for concurrent use.
type dailyStore struct {
	settings *dailySettings
	binary   string
	orders   int
	node     *local.Node
	uploads  uploadCounter
	costs    []cost // of the dailyActions that have been measured
}

func newDailyStore(s *dailySettings, name, binary string, orders int) (*dailyStore, error) {
	node, err := local.NewNode(name, s.data, s.data)
	if err != nil {
		return nil, err
	}
	node.Env = append(os.Environ(), "CAIRN_WIPE_DEADLINE="+s.trickle.String()) // earlier releases would reject a flag
	uploads := uploadCounter{dir: node.Dir + ".archive", modified: map[string]time.Time{}}
	return &dailyStore{settings: s, binary: binary, orders: orders, node: node, uploads: uploads}, os.Mkdir(uploads.dir, 0o755)
}

func (s *dailyStore) String() string {
	return fmt.Sprintf("%s, %s orders", s.binary, measure.Count(s.orders))
}

// run builds the store, and measures all actions.
func (s *dailyStore) run(ctx context.Context) error {
	defer local.End(syscall.SIGKILL, s.node)
	// The expired visits are kept at first, so that one round removes them all.
	start := func(ctx context.Context) error { return s.start(ctx, "1d") }
	err := inSequence(ctx, start, s.load, s.setExpiry, s.awaitExpired, s.restart, s.awaitWiped, s.awaitPacked, s.settle, s.restart, s.settle)
	if err != nil {
		return fmt.Errorf("build %s: %w", s, err)
	}
	for _, action := range dailyActions {
		used, err := action.take(s, ctx)
		if err != nil {
			return fmt.Errorf("measure %s on %s: %w", action.name, s, err)
		}
		s.costs = append(s.costs, used)
	}
	return nil
}

// restart starts the node anew, which ends the leader's pause after earlier deletions.
func (s *dailyStore) restart(ctx context.Context) error {
	local.End(syscall.SIGTERM, s.node)
	return s.start(ctx, "0")
}

// start starts the node with segments that are small enough for both sizes to have full ones.
func (s *dailyStore) start(ctx context.Context, keepDeleted string) error {
	nodes := []*local.Node{s.node}
	arguments := append(s.node.Arguments(nodes), "-archive", s.uploads.dir, "-keep-deleted", keepDeleted, "-scrub-rate", "0", "-segment-size", "8MiB")
	if err := s.node.Start(s.binary, arguments...); err != nil {
		return err
	}
	return local.Await(ctx, readyLimit, nodes, func(ctx context.Context) error { return local.Ready(ctx, nodes) })
}

func (s *dailyStore) send(ctx context.Context, method, path, body string) error {
	_, err := request(ctx, s.node, method, path, []byte(body), 200, 201, 202, 204)
	return err
}

func (s *dailyStore) load(ctx context.Context) error {
	for _, p := range dailyProjections {
		if err := s.send(ctx, "PUT", "/v1/projections/"+p[0], p[1]); err != nil {
			return err
		}
	}
	random := rand.NewChaCha8([32]byte{})
	return crew(ctx, 1, s.node, func(_ int, c *measure.Conn) error {
		for day := range s.orders / ordersPerDay {
			var events []string
			for i := day * ordersPerDay; i < (day+1)*ordersPerDay; i++ {
				var note [750]byte
				_, _ = random.Read(note[:]) // never fails
				events = append(events,
					fmt.Sprintf(`{"stream":"order-%d","type":"Placed","tags":["customer:%d"],"data":{"day":"d%d","note":%q}}`,
						i, i/ordersPerCustomer, day, base64.StdEncoding.EncodeToString(note[:])),
					fmt.Sprintf(`{"stream":"session-%d","type":"Opened","data":{"day":"d%d","agent":"%0600d"}}`, i, day, i),
					visitEvent(i))
			}
			if err := post(c, []byte(`{"events":[`+strings.Join(events, ",")+`]}`)); err != nil {
				return err
			}
		}
		return nil
	})
}

func visitEvent(i int) string {
	return fmt.Sprintf(`{"stream":"visit-%d","type":"Visited","data":{"page":"/products/%[1]d"}}`, i)
}

// setExpiry sets the rule anew, because a restart delays the expiry under an older one.
func (s *dailyStore) setExpiry(ctx context.Context) error {
	if _, err := request(ctx, s.node, "DELETE", "/v1/expiry/visit", nil, 204, 404); err != nil {
		return err
	}
	return s.send(ctx, "PUT", "/v1/expiry/visit", `{"after":"1s"}`)
}

// poll counts uploads until check reports completion or fails.
func (s *dailyStore) poll(ctx context.Context, check func() (done bool, err error)) error {
	for {
		s.uploads.scan()
		if err := local.Check(s.node); err != nil {
			return err
		}
		if done, err := check(); done || err != nil {
			return err
		}
		if err := measure.Sleep(ctx, dailyPoll); err != nil {
			return err
		}
	}
}

func (s *dailyStore) awaitExpired(ctx context.Context) error { return s.awaitNoStreams(ctx, "visit-") }

func (s *dailyStore) awaitNoStreams(ctx context.Context, prefix string) error {
	return s.poll(ctx, func() (bool, error) {
		var page struct{ Streams []struct{} }
		err := getJSON(ctx, s.node, "/v1/streams?limit=1&prefix="+prefix, &page)
		return len(page.Streams) == 0, err
	})
}

func (s *dailyStore) awaitPacked(ctx context.Context) error {
	return s.poll(ctx, func() (bool, error) {
		left, err := metric(ctx, s.node, "cairn_log_unpacked_segments")
		return left == 0, err
	})
}

// settle waits until the archive has stopped changing.
func (s *dailyStore) settle(ctx context.Context) error {
	s.uploads.lastUpload = time.Now()
	return s.poll(ctx, func() (bool, error) { return time.Since(s.uploads.lastUpload) >= s.settings.settle, nil })
}

// sweptLine matches the line in which a node logs a removal. Release 0.9 has no metric for deleted data.
var sweptLine = regexp.MustCompile(`erased payloads are gone from this node.*through=(\d+)`)

// awaitWiped waits until the data of all deletions has left the node's disk.
func (s *dailyStore) awaitWiped(ctx context.Context) error {
	var permit uint64
	err := s.poll(ctx, func() (_ bool, err error) {
		permit, err = s.finalPermit(ctx)
		return permit > 0, err
	})
	if err != nil {
		return err
	}
	return s.poll(ctx, func() (bool, error) {
		output, err := os.ReadFile(s.node.Log)
		isSwept := slices.ContainsFunc(sweptLine.FindAllSubmatch(output, -1), func(found [][]byte) bool {
			through, _ := strconv.ParseUint(string(found[1]), 10, 64) // the pattern matches only digits
			return through >= permit
		})
		if !isSwept {
			return false, err
		}
		age, err := metric(ctx, s.node, "cairn_deleted_data_age_seconds")
		return age == 0, err
	})
}

// finalPermit returns the position of the wipe permit for the newest deletion, or 0 if there is none yet.
func (s *dailyStore) finalPermit(ctx context.Context) (uint64, error) {
	var permit uint64
	var permitted []uint64
	for from := ""; ; {
		var page struct {
			Events []struct {
				Position, Version uint64
				Type              string
				Data              struct{ Deletions []uint64 }
			}
		}
		err := getJSON(ctx, s.node, "/v1/streams/$deletions/events?order=desc&limit=1"+from, &page)
		if err != nil || len(page.Events) == 0 {
			return 0, err
		}
		e := page.Events[0]
		switch {
		case slices.Contains(permitted, e.Position):
			return permit, nil
		case e.Type == "streams-deleted":
			return 0, nil
		}
		permit = max(permit, e.Position)
		permitted = append(permitted, e.Data.Deletions...)
		from = fmt.Sprintf("&from=%d", e.Version-1)
	}
}

// measurePage lists streams behind all the expired visits.
func (s *dailyStore) measurePage(ctx context.Context) (cost, error) {
	const pages = 20
	client := http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	return s.averageCost(ctx, pages, func(ctx context.Context) error {
		r, err := http.NewRequestWithContext(ctx, "GET", "http://"+s.node.Client+"/v1/streams?prefix=visit-&limit=10", nil)
		if err != nil {
			return err
		}
		r.Header.Set("Cairn-Short-Pages", "true")
		response, err := client.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err == nil && response.StatusCode != http.StatusOK {
			err = &statusError{response.StatusCode, string(body)}
		}
		return err
	})
}

func (s *dailyStore) deleteSession(ctx context.Context, i int) error {
	return s.send(ctx, "DELETE", fmt.Sprintf("/v1/streams/session-%d", i), "")
}

func (s *dailyStore) measureDeletion(ctx context.Context) (cost, error) {
	deleteOne := func(ctx context.Context) error { return s.deleteSession(ctx, s.orders/2) }
	return s.averageCost(ctx, 1, deleteOne, s.awaitWiped, s.settle)
}

// measureErasures erases customers from the first half of the log, one at a time. An erasure makes the node upload all tables
// that have changed since its last daily upload of the state. The first one is not measured, because those are the load's.
func (s *dailyStore) measureErasures(ctx context.Context) (cost, error) {
	const erasures = 3
	customer := 0
	erase := func(ctx context.Context) error {
		customer += s.orders / ordersPerCustomer / 2 / (erasures + 1)
		r, err := request(ctx, s.node, "POST", "/v1/erasures", fmt.Appendf(nil, `{"tag":"customer:%d","reason":"benchmark"}`, customer), 202)
		if err != nil {
			return err
		}
		var erasure struct {
			ID   string
			Gone bool
		}
		if err := json.Unmarshal(r.Body, &erasure); err != nil {
			return err
		}
		return s.poll(ctx, func() (bool, error) {
			err := getJSON(ctx, s.node, "/v1/erasures/"+erasure.ID, &erasure)
			return erasure.Gone, err
		})
	}
	if err := inSequence(ctx, erase, s.settle); err != nil {
		return cost{}, err
	}
	return s.averageCost(ctx, erasures, erase, s.settle)
}

func (s *dailyStore) measureTrickle(ctx context.Context) (cost, error) {
	if err := inSequence(ctx, s.restart, s.setExpiry, s.settle); err != nil {
		return cost{}, err
	}
	trickle := func(ctx context.Context) error {
		for i := range max(1, int(s.settings.trickle/trickleInterval)) {
			err := inSequence(ctx,
				func(ctx context.Context) error {
					return s.send(ctx, "POST", "/v1/streams/visit-new"+strconv.Itoa(i)+"/events", `{"type":"Visited","data":{"page":"/"}}`)
				},
				func(ctx context.Context) error { return s.deleteSession(ctx, i) },
				func(ctx context.Context) error { return measure.Sleep(ctx, trickleInterval) })
			if err != nil {
				return err
			}
			s.uploads.scan()
		}
		return s.awaitNoStreams(ctx, "visit-new")
	}
	return s.averageCost(ctx, 1, trickle, s.awaitWiped, s.settle)
}
