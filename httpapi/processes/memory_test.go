package processes_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/feature/process"
)

// Pages and batches of any size list the same cancellations, whether their events are parked, leased or undelivered.
func TestCancellations_Pages(t *testing.T) {
	s := serveShop(t)
	s.put("/v1/groups/fulfil", `{"key":"tag:order","on_failure":"skip","match":{"types":["Placed","fulfil.Woken","Paid"]}}`).Check(t, 200)
	orders, states := rand.New(rand.NewPCG(1, 2)).Perm(24), map[int]string{}
	for i, order := range orders {
		s.add("Placed", order)
		switch i / 8 {
		case 0:
			s.lease().park("no address")
			states[order] = api.ProcessNeedsPerson
		case 1:
			s.lease()
			states[order] = api.ProcessRunning
		default:
			states[order] = api.ProcessNotBegun
		}
	}
	var tags, want []string
	for i, order := range orders {
		if tag := fmt.Sprint("order:", order); i%4 > 0 {
			s.Post(fulfil+"/cancel", fmt.Sprintf(`{"process":%q,"reason":"too slow"}`, tag)).Check(t, 200)
			tags, want = append(tags, tag), append(want, tag+" "+states[order])
		}
	}
	slices.Sort(tags)
	slices.Sort(want)
	for _, size := range []int{1, 5, len(want), 100} {
		var got []string
		for target := fmt.Sprint(fulfil, "/cancellations?limit=", size); target != ""; {
			var page api.ProcessCancellations
			if a := s.Get(target); json.Unmarshal([]byte(a.Body), &page) != nil || len(page.Cancellations) != min(size, len(want)-len(got)) {
				t.Fatalf("%s: %s", target, a.Body)
			}
			for _, c := range page.Cancellations {
				got = append(got, c.Process+" "+c.State)
			}
			target = page.Next
		}
		if !slices.Equal(got, want) {
			t.Errorf("pages of %d: got %q, want %q", size, got, want)
		}

		g := s.Store.Machine.Groups().Find("fulfil")
		log, got := s.Workflows.Open(g, nil), nil
		err := log.EachCancelled(t.Context(), s.Workflows.Of(g), "", size, func(tag string, _ process.Backlog) error {
			got = append(got, tag)
			return nil
		})
		if err != nil || !slices.Equal(got, tags) {
			t.Errorf("batches of %d: got %q, %v; want %q", size, got, err, tags)
		}
	}
}

func TestReport_HistoryCountsAgainstBudget(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	r := s.lease()
	r.report(fmt.Sprintf(`"did":{"type":"Charged","data":%q}`, strings.Repeat("x", 200<<10))).Check(t, 200)
	node := s.RequestNode()
	for range 2 { // the second round finds the history in the cache
		release := s.TakeMemory(0, node.MaxHeldBytes)
		r.report(`"opens":true`).Check(t, 503, "overloaded")
		s.tell("cancel", `,"reason":"too large"`).Check(t, 200)
		release()
		r.report(`"opens":true`).Check(t, 200, "Charged")
	}
}
