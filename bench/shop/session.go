package shop

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// Session checks the reads of a client that is the only writer of a store. A row or region that the client has sent no
// command for must be exactly as it was. Any other must be consistent, and must reflect the commands that were
// acknowledged before the read began.
type Session struct {
	orders Orders
	rows   []Row   // when the session began, by order
	pages  [][]Row // when the session began, by region

	acknowledged atomic.Int64 // number of successful commands; written with mu held

	mu       sync.RWMutex // guards the fields below
	commands []commands   // by order
	regions  []commands
}

// commands counts the commands for an order or a region, and describes the last one that was acknowledged.
type commands struct {
	started, finished int
	last              acknowledgement
}

type acknowledgement struct {
	sequence     int64 // value of Session.acknowledged after it; zero if there is none
	order, items int
	preceding    int // commands for the region that had finished before this one started
}

// NewSession begins a session with the rows of all orders, by number.
func NewSession(rows []Row) *Session {
	pages := Pages(rows)
	return &Session{orders: Orders(len(rows)), rows: rows, pages: pages, commands: make([]commands, len(rows)), regions: make([]commands, len(pages))}
}

// Acknowledged returns the number of successful commands.
func (s *Session) Acknowledged() int { return int(s.acknowledged.Load()) }

// Command runs a command for an order. send returns the number of events that the order has afterwards.
func (s *Session) Command(order int, send func() (items int, err error)) error {
	own := &s.commands[order]
	region := &s.regions[s.orders.RegionOf(order)]
	s.mu.Lock()
	own.started++
	region.started++
	preceding := region.finished
	least := max(s.rows[order].Items, own.last.items) + 1
	s.mu.Unlock()

	items, err := send()
	if err != nil {
		return err
	}
	if items < least {
		return fmt.Errorf("a command appended event %d of %s instead of at least event %d", items, Key(order), least)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	region.finished++
	region.last = acknowledgement{sequence: s.acknowledged.Add(1), order: order, items: items, preceding: preceding}
	if items > own.last.items {
		own.last = region.last
	}
	return nil
}

// Row runs a read of an order's row, and checks the result.
func (s *Session) Row(order int, read func() (Row, error)) error {
	before := s.acknowledged.Load()
	row, err := read()
	if err != nil {
		return err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.checkRowLocked(order, row, before)
}

// checkRowLocked checks a row whose read began after so many acknowledgements.
func (s *Session) checkRowLocked(order int, row Row, before int64) error {
	initial := s.rows[order]
	own := &s.commands[order]
	least := initial.Items
	if own.last.sequence <= before {
		least = max(least, own.last.items)
	}
	most := initial.Items + own.started
	if row.Items < least || row.Items > most {
		return fmt.Errorf("the row of %s is %+v, but must have %d to %d items", initial.Key, row, least, most)
	}
	want := initial
	if row.Items > initial.Items {
		want = s.orders.Row(order, row.Items, row.Updated)
	}
	if !row.Equal(want) {
		return fmt.Errorf("the row of %s is %+v instead of %+v", initial.Key, row, want)
	}
	return nil
}

// Page runs a read of a region's first page, and checks the result.
func (s *Session) Page(region int, read func() ([]Row, error)) error {
	before := s.acknowledged.Load()
	page, err := read()
	if err != nil {
		return err
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if err := s.checkPageLocked(region, page, before); err != nil {
		return fmt.Errorf("the page of %s: %w", Region(region), err)
	}
	return nil
}

func (s *Session) checkPageLocked(region int, page []Row, before int64) error {
	initial := s.pages[region]
	sent := &s.regions[region]
	if sent.started == 0 {
		if !slices.EqualFunc(page, initial, Row.Equal) {
			return fmt.Errorf("it is %+v instead of %+v", page, initial)
		}
		return nil
	}
	if len(page) != PageRows {
		return fmt.Errorf("it has %d rows", len(page))
	}
	if oldest := page[PageRows-1]; newestFirst(oldest, initial[PageRows-1]) > 0 {
		return fmt.Errorf("it skips rows that are newer than %+v", oldest)
	}
	var orders []int
	for i, row := range page {
		order, err := s.orders.Number(row.Key)
		switch {
		case err != nil:
			return err
		case s.orders.RegionOf(order) != region:
			return fmt.Errorf("%s belongs to another region", row.Key)
		case slices.Contains(orders, order):
			return fmt.Errorf("it repeats %s", row.Key)
		case i > 0 && newestFirst(page[i-1], row) > 0:
			return fmt.Errorf("%+v precedes the newer %+v", page[i-1], row)
		}
		if err := s.checkRowLocked(order, row, before); err != nil {
			return err
		}
		orders = append(orders, order)
	}
	// Only commands that had not finished when the last one started can push its row off the page.
	isDue := sent.last.sequence > 0 && sent.last.sequence <= before
	fits := sent.started-sent.last.preceding <= PageRows
	if isDue && fits && !slices.Contains(orders, sent.last.order) {
		return fmt.Errorf("it lacks %s, whose command was acknowledged", Key(sent.last.order))
	}
	return nil
}
