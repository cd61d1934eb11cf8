package main

import (
	"fmt"
	"hash/crc32"
	"strings"
	"time"
)

// replayKind distinguishes the replay jobs that do more than build read models.
type replayKind int

const (
	plainBuild   replayKind = iota
	pastRows                // lists the rows at an earlier position
	logScan                 // reads all events
	busyBuild               // measures appends during the build
	releaseBuild            // changes a read model together with the schema of its events
	upcastBuild             // reads the events in a later schema version
	expiredBuild            // follows the expiry of guestCategory
)

// replayJob is a job that reads the whole log.
type replayJob struct {
	name, title string
	kind        replayKind
	models      []readModel
}

// readModel groups the sales by a key. Each row counts its sales, and adds up an amount.
type readModel struct {
	name      string
	key       modelKey
	amount    modelAmount
	isGuarded bool
}

// totalLimit is the invariant of a guarded read model. No row reaches it.
const totalLimit = "1000000000000"

// modelKey is the key of a read model in CEL, SQL and Go. All sales with the same key have the same region.
type modelKey struct {
	cel, sql string // an empty cel selects the default, which is the stream
	perShelf bool   // a sale has one part for each shelf, whose name is appended to the key
	of       func(*sale) string
}

// modelAmount is the amount of a read model in CEL, SQL and Go.
type modelAmount struct {
	cel, sql string
	of       func(*sale) int64
}

var (
	byStream   = modelKey{sql: "stream", of: func(s *sale) string { return s.stream }}
	byRegion   = modelKey{cel: "event.data.region", sql: "data->>'region'", of: func(s *sale) string { return s.Region }}
	byCustomer = modelKey{cel: "event.data.customer", sql: "data->>'customer'", of: func(s *sale) string { return s.Customer }}
	byLine     = modelKey{cel: "event.data.line", sql: "data->>'line'", of: func(s *sale) string { return s.Line }}
	byShelf    = modelKey{cel: "event.data.region + part", sql: "(data->>'region') || part", perShelf: true, of: byRegion.of}

	sumCost     = modelAmount{"event.data.cost", "(data->'cost')::int", func(s *sale) int64 { return s.Cost }}
	sumQuantity = modelAmount{"event.data.quantity", "(data->'quantity')::int", func(s *sale) int64 { return s.Quantity }}
	sumTax      = modelAmount{"event.data.tax", "(data->'tax')::int", func(s *sale) int64 { return s.Tax }}
	sumCents    = modelAmount{"event.data.cents", "(data->'cost')::int * 100", func(s *sale) int64 { return s.Cost * 100 }}

	orderTotals = readModel{name: "totals", key: byStream, amount: sumCost}
	centTotals  = readModel{name: "cents", key: byStream, amount: sumCents}
)

// allReplayJobs run in this order. The last four change the log permanently.
var allReplayJobs = []replayJob{
	{"replay-scan", "a scan through the Go client", logScan, nil},
	{"replay-one", "one projection", plainBuild, []readModel{orderTotals}},
	{"replay-past", "all rows at a past position", pastRows, []readModel{orderTotals}},
	{"replay-five", "five projections in one release", plainBuild, []readModel{
		{name: "costs", key: byStream, amount: sumCost},
		{name: "quantities", key: byStream, amount: sumQuantity},
		{name: "taxes", key: byStream, amount: sumTax},
		{name: "customers", key: byCustomer, amount: sumCost},
		{name: "regions", key: byRegion, amount: sumCost},
	}},
	{"replay-field", "keys from a field", plainBuild, []readModel{{name: "customers", key: byCustomer, amount: sumCost}}},
	{"replay-parts", "two parts per event", plainBuild, []readModel{{name: "shelves", key: byShelf, amount: sumCost}}},
	{"replay-guard", "a guard", plainBuild, []readModel{{name: "guarded", key: byStream, amount: sumCost, isGuarded: true}}},
	{"replay-unique", "nearly one row per event", plainBuild, []readModel{{name: "lines", key: byLine, amount: sumCost}}},
	{"replay-appends", "one projection, during appends", busyBuild, []readModel{orderTotals}},
	{"replay-release", "a release with an upcast", releaseBuild, []readModel{centTotals}},
	{"replay-upcast", "an upcast", upcastBuild, []readModel{centTotals}},
	{"replay-expired", "a third of the streams expired", expiredBuild, []readModel{orderTotals}},
}

// beforeRelease is what the job replay-release changes: the same rows, computed from the first schema version.
var beforeRelease = replayJob{name: "before-release", models: []readModel{
	{name: centTotals.name, key: byStream, amount: modelAmount{cel: "event.data.cost * 100"}},
}}

// modelRow is a row of a read model.
type modelRow struct {
	Region  string    `json:"region"`
	Items   int64     `json:"items"`
	Total   int64     `json:"total"`
	Updated time.Time `json:"updated"`
}

// modelRows are the rows of a read model by key.
type modelRows map[string]*modelRow

// fold applies a sale to the rows.
func (m *readModel) fold(rows modelRows, s *sale, at time.Time) {
	parts := []string{""}
	if m.key.perShelf {
		parts = s.Shelves[:]
	}
	for _, part := range parts {
		key := m.key.of(s) + part
		row := rows[key]
		if row == nil {
			row = &modelRow{}
			rows[key] = row
		}
		row.Region = s.Region
		row.Items++
		row.Total += m.amount.of(s)
		row.Updated = at
	}
}

// digest identifies a set of rows or events, regardless of their order.
type digest struct {
	count int
	sum   uint64
}

func (d digest) String() string {
	return fmt.Sprintf("%d results with the checksum %x", d.count, d.sum)
}

func (d *digest) add(record []byte) {
	d.count++
	d.sum += uint64(crc32.ChecksumIEEE(record))
}

// addRow omits the time of the row, because each store assigns its own times.
func (d *digest) addRow(model, key string, row *modelRow) {
	d.add(fmt.Appendln(nil, model, key, row.Region, row.Items, row.Total))
}

func (d *digest) addRows(model string, rows modelRows) {
	for key, row := range rows {
		d.addRow(model, key, row)
	}
}

// expected computes the result of the job from the generated events, without a store.
func (j *replayJob) expected(log replayLog) (want digest) {
	last := log.versions()
	if j.kind == pastRows {
		last = log.pastVersion()
	}
	if j.kind == logScan {
		for version := 1; version <= last; version++ {
			for batch := range log.batches(version) {
				for _, e := range batch {
					want.add(e.data)
				}
			}
		}
	}
	for _, m := range j.models {
		rows := modelRows{}
		for version := 1; version <= last; version++ {
			for s := range log.pass(version) {
				isExpired := j.kind == expiredBuild && strings.HasPrefix(s.stream, guestCategory)
				if !isExpired {
					m.fold(rows, s, time.Time{})
				}
			}
		}
		want.addRows(m.name, rows)
	}
	return want
}
