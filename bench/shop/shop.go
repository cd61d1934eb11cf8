// Package shop is the application of bench/peers: orders, their five read models, a job and a workflow. It defines the
// results that every store must return, and uses no store itself.
//
// bench/peers and the callers import it. A [Session] is safe for concurrent use.
package shop

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// Category is the category of the orders' streams.
	Category = "order"
	// EventType is the type of all their events.
	EventType = "ItemOrdered"
	// Index is the name of each read model's index on region and time.
	Index = "by_region"
	// PageRows is the length of a page.
	PageRows = 20
	// CreditLimit is the highest total of an order. The first read model enforces it.
	CreditLimit = 1_000_000_000
)

// Models names the projections or tables. They have equal rows, one for each order.
var Models = [...]string{"orders", "invoices", "shipments", "reservations", "reports"}

// Row is the state of an order in a read model.
type Row struct {
	Key     string    `json:"key"`
	Region  string    `json:"region"`
	Items   int       `json:"items"`
	Total   int       `json:"total"`
	Updated time.Time `json:"updated"` // time of the last event
}

// Equal reports whether all fields are equal, regardless of the time zone.
func (r Row) Equal(other Row) bool {
	r.Updated = r.Updated.UTC()
	other.Updated = other.Updated.UTC()
	return r == other
}

// Orders is the number of orders in a store. They are numbered from zero.
type Orders int

// Regions returns the number of regions. A region of a large store has 100 orders.
func (o Orders) Regions() int { return max(int(o)/100, 2) }

// RegionOf returns the number of an order's region.
func (o Orders) RegionOf(order int) int { return order % o.Regions() }

// Fields returns the part of an event's JSON data that the read models use.
func (o Orders) Fields(order int) string {
	return fmt.Sprintf(`"region":%q,"cost":%d,`, Region(o.RegionOf(order)), Cost(order))
}

// Row returns the row of an order with so many events.
func (o Orders) Row(order, items int, updated time.Time) Row {
	return Row{Key: Key(order), Region: Region(o.RegionOf(order)), Items: items, Total: items * Cost(order), Updated: updated}
}

// Number is the inverse of [Key].
func (o Orders) Number(key string) (int, error) {
	order, err := strconv.Atoi(strings.TrimPrefix(key, Category+"-"))
	if err != nil || order < 0 || order >= int(o) {
		return 0, fmt.Errorf("%q is not the key of an order", key)
	}
	return order, nil
}

// Key returns the name of an order's stream, which is also the key of its rows.
func Key(order int) string { return Category + "-" + strconv.Itoa(order) }

// Region returns the name of a region.
func Region(region int) string { return "region-" + strconv.Itoa(region) }

// Cost returns the cost of each item of an order.
func Cost(order int) int { return 1 + order%97 }

// Pages returns the first page of each region, given the rows of all orders by number.
func Pages(rows []Row) [][]Row {
	orders := Orders(len(rows))
	pages := make([][]Row, orders.Regions())
	for order, row := range rows {
		region := orders.RegionOf(order)
		pages[region] = append(pages[region], row)
	}
	for region, page := range pages {
		slices.SortFunc(page, newestFirst)
		pages[region] = page[:PageRows]
	}
	return pages
}

func newestFirst(a, b Row) int {
	return cmp.Or(b.Updated.Compare(a.Updated), strings.Compare(b.Key, a.Key))
}
