package lab

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cairn/internal/testutil/eventually"
)

func TestCut_OneWay(t *testing.T) {
	l := newLab(t, 2)
	one, two := l.Node(1), l.Node(2)
	start(t, one, two)
	if err := ask(one, two); err != nil {
		t.Fatalf("before the cut: %v", err)
	}
	// A request needs both directions, so cutting either one blocks it.
	for _, link := range []Link{{1, 2}, {2, 1}} {
		l.Cut(link)
		eventually.Succeeds(t, func() error { // a busy machine may send nothing for a while
			if !silent(asking(one, two, patience)) {
				t.Errorf("%v is cut, and 1 reaches 2", link)
			}
			if l.Traffic(link).Cut == 0 {
				return fmt.Errorf("%v is cut, and no packet was dropped", link)
			}
			return nil
		})
		for _, n := range []*Node{one, two} {
			if err := get(n.URL() + "/hello"); err != nil {
				t.Errorf("the client does not reach %d: %v", n.Number(), err)
			}
		}
		l.Restore(link)
		if err := ask(one, two); err != nil {
			t.Errorf("%v restored: %v", link, err)
		}
	}
	if all := l.Traffic(); all.Cut != l.Traffic(Link{1, 2}, Link{2, 1}).Cut {
		t.Errorf("packets were dropped elsewhere: %+v", all)
	}
}

func TestCut_ClientAlone(t *testing.T) {
	l := newLab(t, 2)
	one, two := l.Node(1), l.Node(2)
	start(t, one, two)
	l.Cut(Between([]int{Client}, []int{2})...)
	if !silent(two.URL() + "/hello") {
		t.Error("the client reaches 2")
	}
	if err := ask(one, two); err != nil {
		t.Errorf("1 does not reach 2: %v", err)
	}
	l.HealAll()
	if err := get(two.URL() + "/hello"); err != nil {
		t.Errorf("healed: %v", err)
	}
}

// A connection survives a partition, and its data arrives after the link heals.
func TestCut_ConnectionsSurvive(t *testing.T) {
	l := newLab(t, 1)
	start(t, l.Node(1))
	tr := &http.Transport{}
	defer tr.CloseIdleConnections()
	fetch := func() error {
		answer, err := (&http.Client{Transport: tr, Timeout: hang}).Get(l.Node(1).URL() + "/hello")
		if err != nil {
			return err
		}
		_, err = io.ReadAll(answer.Body)
		return err
	}
	if err := fetch(); err != nil {
		t.Fatal(err)
	}
	l.Cut(Link{1, Client})
	done := make(chan error, 1)
	go func() { done <- fetch() }()
	select {
	case err := <-done:
		t.Errorf("answer through a cut link: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
	l.Restore(Link{1, Client})
	if err := <-done; err != nil {
		t.Errorf("after the cut: %v", err)
	}
}

func TestDegrade_Slow(t *testing.T) {
	l := newLab(t, 2)
	one, two := l.Node(1), l.Node(2)
	start(t, one, two)
	const delay = 60 * time.Millisecond
	l.Degrade(Quality{Delay: delay, Jitter: 20 * time.Millisecond}, Link{1, 2})
	before := time.Now()
	if err := ask(one, two); err != nil {
		t.Fatal(err)
	}
	// Connecting and sending a request take two round trips, each delayed once.
	if took := time.Since(before); took < 2*delay {
		t.Errorf("two round trips took %v with a delay of %v", took, delay)
	}
	l.Degrade(Quality{}, Link{1, 2})
	link := l.net.links[1][2]
	eventually.Succeeds(t, func() error { // packets in flight keep their delay
		link.mu.Lock()
		defer link.mu.Unlock()
		if len(link.waiting) > 0 {
			return fmt.Errorf("%d packets are under way", link.waiting)
		}
		return nil
	})
	delayed := l.Traffic(Link{1, 2}).Delayed
	if err := ask(one, two); err != nil {
		t.Fatal(err)
	}
	if got := l.Traffic(Link{1, 2}).Delayed; delayed < 2 || got != delayed {
		t.Errorf("%d packets were delayed, and %d on a good link", delayed, got-delayed)
	}
	if got := l.Traffic(Link{2, 1}).Delayed; got != 0 {
		t.Errorf("%d packets of the good direction were delayed", got)
	}
}

func TestDegrade_Lossy(t *testing.T) {
	l := newLab(t, 1)
	start(t, l.Node(1))
	l.Degrade(Quality{Loss: 1}, Link{Client, 1})
	lost := uint64(0)
	eventually.Succeeds(t, func() error { // a busy machine may send nothing for a while
		if !silent(l.Node(1).URL() + "/hello") {
			t.Error("an answer over a link that loses everything")
		}
		if lost = l.Traffic(Link{Client, 1}).Lost; lost == 0 {
			return errors.New("nothing was lost")
		}
		return nil
	})
	l.Degrade(Quality{Loss: 0.05}, Between([]int{Client}, []int{1})...)
	speed := 0.0
	eventually.Succeeds(t, func() error { // by chance, a hundred packets may all get through
		speed = many(t, l.Node(1))
		if l.Traffic(Between([]int{Client}, []int{1})...).Lost <= lost {
			return errors.New("5% loss lost nothing")
		}
		return nil
	})
	l.HealAll() // heal before counting, because a connection's final packets are still in flight
	both := l.Traffic(Between([]int{Client}, []int{1})...)
	t.Logf("%.1f MB/s with 5%% loss, %+v; before it %d", speed, both, lost)
	speed = many(t, l.Node(1))
	healed := l.Traffic(Between([]int{Client}, []int{1})...)
	t.Logf("%.1f MB/s without", speed)
	if healed.Lost != both.Lost {
		t.Errorf("%d packets were lost on good links", healed.Lost-both.Lost)
	}
}

func TestDegrade_Rate(t *testing.T) {
	l := newLab(t, 1)
	start(t, l.Node(1))
	l.Degrade(Quality{Rate: 2e6}, Link{1, Client})
	if speed := many(t, l.Node(1)); speed > 2.1 {
		t.Errorf("%.1f MB/s over a link with 2", speed)
	}
}

// many fetches a large response and returns the speed in MB/s.
func many(t *testing.T, n *Node) float64 {
	t.Helper()
	begin := time.Now()
	answer, err := newClient(hang).Get(n.URL() + "/many")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	got, err := io.Copy(io.Discard, answer.Body)
	if err != nil || got != manyBytes {
		t.Fatalf("%d bytes, %v", got, err)
	}
	return manyBytes / 1e6 / time.Since(begin).Seconds()
}

// wire returns a link that writes to a file, with exact timing in a synctest bubble. arrived returns the last byte of each
// frame delivered so far.
func wire(t *testing.T, q Quality) (l *link, arrived func() []byte) {
	t.Helper()
	name := filepath.Join(t.TempDir(), "device")
	device, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	e := newSwitch(1)
	e.ports[1].Store(&port{socket: device})
	t.Cleanup(func() { _ = device.Close() })
	l = e.links[Client][1]
	l.change(func(_ *bool, quality *Quality) { *quality = q })
	return l, func() (last []byte) {
		synctest.Wait()
		all, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for frame := range slices.Chunk(all, frameBytes) {
			last = append(last, frame[len(frame)-1])
		}
		return last
	}
}

const frameBytes = 1000

// send sends frames that end with the numbers from, from+1, ….
func (l *link) send(from, count int) {
	for i := range count {
		frame := make([]byte, frameBytes)
		frame[frameBytes-1] = byte(from + i)
		l.carry(frame)
	}
}

func TestLink_Rate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, arrived := wire(t, Quality{Rate: 1e6})
		l.send(0, 100)
		for _, want := range []int{0, 50, 100} {
			if got := len(arrived()); got != want {
				t.Errorf("%d frames have arrived, want %d", got, want)
			}
			time.Sleep(50 * time.Millisecond)
		}
		l.send(0, 300) // exceeds the queue limit
		time.Sleep(time.Second)
		if got, want := len(arrived()), 100+int(maxQueue/time.Millisecond)+1; got != want {
			t.Errorf("%d frames have arrived, want %d", got, want)
		}
	})
}

func TestLink_KeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, arrived := wire(t, Quality{Delay: time.Second, Jitter: 40 * time.Millisecond})
		l.send(0, 100)
		l.change(func(_ *bool, q *Quality) { *q = Quality{} })
		l.send(100, 100)
		if got := arrived(); len(got) > 0 {
			t.Errorf("%v came at once", got)
		}
		time.Sleep(time.Second + 40*time.Millisecond)
		if got := arrived(); len(got) != 200 || !slices.IsSorted(got) {
			t.Errorf("got %v", got)
		}
	})
}

func TestLink_CutDropsPacketsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, arrived := wire(t, Quality{Delay: time.Second})
		l.send(0, 3)
		l.change(func(cut *bool, _ *Quality) { *cut = true })
		time.Sleep(time.Minute)
		if got := arrived(); len(got) > 0 || l.counted().Cut != 3 {
			t.Errorf("got %v; %+v", got, l.counted())
		}
	})
}
