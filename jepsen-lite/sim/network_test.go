package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster/wire"
)

const a, b = "10.0.0.1", "10.0.0.2"

func twoEnds() (*network, *endpoint, *endpoint) {
	n := newNetwork(rand.New(rand.NewPCG(1, 1)))
	from, to := n.listen(a), n.listen(b)
	for _, e := range []*endpoint{from, to} {
		e.open(wire.Options{LogID: func() string { return "" }})
	}
	return n, from, to
}

func TestNetwork_CutHoldsUntilHealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, from, to := twoEnds()
		defer from.kill()
		defer to.kill()
		n.set(map[way]quality{{a, b}: {cut: true}})
		go func() {
			time.Sleep(3 * time.Second)
			n.set(map[way]quality{})
		}()
		began := time.Now()
		if got, err := from.send(nil, nil, b, message{}); err != nil || got != to || time.Since(began) < 3*time.Second {
			t.Errorf("arrived at %v after %s, %v", got, time.Since(began), err)
		}
		n.set(map[way]quality{{a, b}: {cut: true}})
		done, _ := after(time.Second)
		if _, err := from.send(done, nil, b, message{}); !errors.Is(err, errTimeout) {
			t.Errorf("a sender that gives up: %v", err)
		}
		if _, err := to.send(nil, nil, a, message{}); err != nil {
			t.Errorf("the other way: %v", err)
		}
	})
}

func TestNetwork_KilledNodeSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, from, to := twoEnds()
		defer from.kill()
		to.Serve(func(context.Context, string, []byte) ([]byte, error) {
			to.kill()
			return []byte("too late"), nil
		})
		if answer, err := from.Call(t.Context(), string(raftAddress(b)), "x", nil); err == nil {
			t.Errorf("the dead answer %q", answer)
		}
		if _, err := to.send(nil, nil, a, message{}); !errors.Is(err, errReset) {
			t.Errorf("the dead send: %v", err)
		}
		next := n.listen(b)
		if got, err := from.send(nil, nil, b, message{}); err != nil || got != next {
			t.Errorf("the next run is not found: %v", err)
		}
	})
}

// A node waits for the calls that it handles before it stops, and relies on the network to cancel them. TestContract_Calls in
// the package cluster checks that the network over TCP does so.
func TestNetwork_CloseCancelsHandlers(t *testing.T) {
	for name, send := range map[string]func(ctx context.Context, from *endpoint){
		"in time": func(ctx context.Context, from *endpoint) { _, _ = from.Call(ctx, string(raftAddress(b)), "x", nil) },
		"late":    func(_ context.Context, from *endpoint) { from.callLater(b, "x", nil) },
	} {
		synctest.Test(t, func(t *testing.T) {
			_, from, to := twoEnds()
			defer from.kill()
			defer to.kill()
			handling := make(chan context.Context)
			to.Serve(func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
				handling <- ctx
				<-ctx.Done()
				return nil, ctx.Err()
			})
			go send(t.Context(), from)
			ctx := <-handling
			_ = to.Close()
			synctest.Wait()
			if ctx.Err() == nil {
				t.Errorf("%s: the call still runs after its receiver has closed the network, want it to be cancelled", name)
			}
			<-time.After(raftTimeout) // lets an uncancelled late call end
		})
	}
}
