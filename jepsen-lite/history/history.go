// Package history records a test run: every client operation and its result, every event delivered to a subscriber,
// every fault, and the nodes' final data. The checkers in package check use no other input, so a saved history can be
// rechecked.
//
// A Recorder may be used by any number of goroutines. A History is plain data.
package history

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"cairn/event"
)

// Outcome is the result of an operation as the client observed it.
type Outcome string

const (
	// OK means that the operation took effect.
	OK Outcome = "ok"
	// Refused means that the operation did not take effect and never will.
	Refused Outcome = "refused"
	// Unknown means that the operation may have taken effect, or may still do so.
	Unknown Outcome = "unknown"
)

// Op is one operation of a client, sent once to one node. Times count from the beginning of the
// run, on a monotonic clock.
type Op struct {
	ID       int           `json:"id"` // 1, 2, 3, … in the order of Start
	Client   int           `json:"client"`
	Workload string        `json:"workload"`
	Node     string        `json:"node"` // the node that received the request
	Start    time.Duration `json:"start"`
	End      time.Duration `json:"end"`
	Outcome  Outcome       `json:"outcome"`
	Code     string        `json:"code,omitempty"`   // problem code of a rejection, such as condition-failed
	Detail   string        `json:"detail,omitempty"` // of an error, or the scenario of a Decision

	Append  *Append    `json:"append,omitempty"`
	Read    *Read      `json:"read,omitempty"`
	State   *StateRead `json:"state,omitempty"`
	Define  *Define    `json:"define,omitempty"`
	Erase   *Erase     `json:"erase,omitempty"`
	Delete  *Delete    `json:"delete,omitempty"`
	Refusal *Refusal   `json:"refusal,omitempty"`
	Process *Process   `json:"process,omitempty"`

	Decision *Decision `json:"decision,omitempty"`
	Hold     *HoldCall `json:"hold,omitempty"`
}

// EarlierAttempt returns the attempt of unknown outcome that explains why a retrying client's append was a duplicate.
func (op Op) EarlierAttempt() Op {
	op.Outcome, op.Append = Unknown, &Append{Events: op.Append.Events, Conditions: op.Append.Conditions}
	return op
}

// Process is either a workflow command, with its response if the outcome is OK, or a step that a worker began at Start.
type Process struct {
	Tag     string `json:"tag"`
	Command string `json:"command,omitempty"` // cancel or end
	Answer  string `json:"answer,omitempty"`

	Step   string        `json:"step,omitempty"`
	Run    int           `json:"run,omitempty"`    // identifies one call of the workflow function
	Worker time.Duration `json:"worker,omitempty"` // when the worker began
}

// Append is an append and, if its outcome is OK, the response. A retry is a new Op with the same
// event ids.
type Append struct {
	Events     []Event     `json:"events"` // Stream, Type, ID, Tags and Sum are set
	Conditions []Condition `json:"conditions,omitempty"`

	First     uint64            `json:"first,omitempty"` // position of the first event
	Last      uint64            `json:"last,omitempty"`
	Versions  map[string]uint64 `json:"versions,omitempty"` // of each stream, after the append
	Duplicate bool              `json:"duplicate,omitempty"`
	Deleted   bool              `json:"deleted,omitempty"` // the response reports that an event has since been deleted

	Settles []event.Settlement `json:"settles,omitempty"` // the requested settlements
}

// Condition is a condition of an append: Stream is at Version or, with Tag, no event after position
// After has that tag.
type Condition struct {
	Stream  string `json:"stream,omitempty"`
	Version uint64 `json:"version"`
	Tag     string `json:"tag,omitempty"`
	After   uint64 `json:"after,omitempty"`
}

// Read is a read and, if its outcome is OK, the response. A read of a stream that does not exist is
// OK, with Version 0 and no events.
type Read struct {
	Stream      string `json:"stream,omitempty"` // "" = the whole log
	After       uint64 `json:"after,omitempty"`  // position after which it begins, or version if Stream is set
	Limit       int    `json:"limit,omitempty"`  // 0 = none
	Local       bool   `json:"local,omitempty"`  // consistency=local instead of linearizable
	MinPosition uint64 `json:"min_position,omitempty"`
	Raw         bool   `json:"raw,omitempty"` // events as they are stored, not in the form of their newest schema

	Position uint64  `json:"position,omitempty"` // the position that the response reflects
	Version  uint64  `json:"version,omitempty"`  // of the stream, as of Position
	Events   []Event `json:"events,omitempty"`
}

// Event is an event as a client sends or reads it. Sum is the first half of the SHA-256 of its
// data, in hex.
type Event struct {
	Position uint64   `json:"position,omitempty"`
	Version  uint64   `json:"version,omitempty"`
	Time     int64    `json:"time,omitempty"` // nanoseconds since 1970
	Stream   string   `json:"stream,omitempty"`
	Type     string   `json:"type,omitempty"`
	ID       string   `json:"id"`
	Tags     []string `json:"tags,omitempty"`
	Sum      string   `json:"sum,omitempty"`
	Amount   int64    `json:"amount,omitempty"` // change in balance, if the stream is an account
	Schema   uint32   `json:"schema,omitempty"` // of its data; 0 = none
	Erased   bool     `json:"erased,omitempty"` // it was read as an erased event, without data
	// Deleted marks an event that the node no longer served at the end of the run. It was read from the node's files, without data.
	Deleted bool `json:"deleted,omitempty"`
	// Data is kept for events of streams that begin with '$' and of workloads with projections,
	// because the checkers fold them.
	Data    json.RawMessage    `json:"data,omitempty"`
	Settles []event.Settlement `json:"settles,omitempty"` // the append's settlements; set on its first event
}

// Erase is an erasure by position, stream or tag, with its response if the outcome is OK.
type Erase struct {
	Positions []uint64 `json:"positions,omitempty"`
	Stream    string   `json:"stream,omitempty"`
	Tag       string   `json:"tag,omitempty"`
	Reason    string   `json:"reason"` // unique

	Position uint64 `json:"position,omitempty"` // of the last event of the erasure
}

// Delete is a stream deletion or truncation, with its response if the outcome is OK.
type Delete struct {
	Stream string `json:"stream"`
	Before uint64 `json:"before,omitempty"` // 0 = the whole stream

	Events uint64 `json:"events,omitempty"` // number of deleted events
	First  uint64 `json:"first,omitempty"`  // the stream's first version after the deletion
}

// Follower is a subscriber that runs throughout the test and reconnects as needed. It receives the events after position After whose stream
// starts with Prefix and, unless Types is empty, whose type is in Types.
type Follower struct {
	ID     int      `json:"id"`
	Form   string   `json:"form"` // "sse" or "ndjson"
	Prefix string   `json:"prefix,omitempty"`
	Types  []string `json:"types,omitempty"`
	After  uint64   `json:"after,omitempty"`
	// Done is true if a caught_up message or a delivery showed that the subscriber reached position Through.
	Done    bool   `json:"done"`
	Through uint64 `json:"through"`
	// Faults are the first responses that are not part of an event stream.
	Faults []string `json:"faults,omitempty"`
}

// Delivery is an event that a subscriber received.
type Delivery struct {
	Follower   int           `json:"follower"`
	Connection int           `json:"connection"` // 1, 2, 3, …: the number of the connection
	Node       string        `json:"node"`
	At         time.Duration `json:"at"`
	AsOf       uint64        `json:"as_of,omitempty"` // minimum position that the connection asked for
	Event      Event         `json:"event"`
}

// Fault is one fault of a nemesis, from Start until it was healed at End.
type Fault struct {
	Nemesis string        `json:"nemesis"` // kill, pause, partition, …
	What    string        `json:"what"`    // a description: "kill -9 of n2, the leader"
	Nodes   []string      `json:"nodes,omitempty"`
	Leader  bool          `json:"leader,omitempty"` // it hit the leader
	Start   time.Duration `json:"start"`
	End     time.Duration `json:"end"`
	// Paused is the interval during which all of Nodes were certainly paused, or zero.
	Paused [2]time.Duration `json:"paused,omitzero"`
	// Bit counts the effects: processes ended, packets dropped, bytes lost, leaders changed. If all
	// are 0, the fault had no effect.
	Bit map[string]int64 `json:"bit,omitempty"`
}

// TookEffect reports whether the fault showed an effect.
func (f *Fault) TookEffect() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(f.Bit)), func(n int64) bool { return n != 0 })
}

// Head is the log's size and Merkle root as a node has signed them.
type Head struct {
	Node string `json:"node"`
	Log  string `json:"log"`
	Size uint64 `json:"size"`
	Root string `json:"root"` // hex
}

// Node is a node at the end of the run, after all faults were healed.
type Node struct {
	Name     string    `json:"name"`
	LogID    string    `json:"log_id"`
	Events   []Event   `json:"-"` // its whole log, in order
	Segments []Segment `json:"segments"`
	Tables   []Table   `json:"tables,omitempty"` // of its projections
	Panics   int       `json:"panics,omitempty"` // of request handlers, according to its log
	// Traces records where event markers were found in responses and files at the end of the run.
	Traces Traces `json:"traces,omitzero"`
	// Worked counts the node's work during the run: rolls, savepoints, snapshots, installs, flushes
	// and compactions of the index, write stalls.
	Worked map[string]int64 `json:"worked,omitempty"`
}

// Traces is the result of searching for the unique marker string of each event.
type Traces struct {
	Erased  []string       `json:"erased,omitempty"`  // the first locations that contain an erased event's marker
	Deleted []string       `json:"deleted,omitempty"` // likewise, of a deleted stream whose data must be gone
	Gone    int            `json:"gone,omitempty"`    // number of such streams
	Kept    map[string]int `json:"kept,omitempty"`    // markers of other events, counted by kind of location
}

// Segment is a file of a node's log. The size of the last one is that of its complete frames.
type Segment struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	Sum  string `json:"sum"` // SHA-256, hex
}

// History is the whole record of a run.
type History struct {
	Seed    uint64        `json:"seed"`
	Command string        `json:"command"` // command line that repeats the run
	Length  time.Duration `json:"length"`  // duration of the fault phase
	Healed  time.Duration `json:"healed"`  // when the last fault was healed
	// NoOverdraft requires that no append makes the sum of a stream's amounts negative.
	NoOverdraft bool `json:"no_overdraft,omitempty"`
	// WorkDone is true if workers drained all consumer groups after the run.
	WorkDone   bool       `json:"work_done,omitempty"`
	Ops        []Op       `json:"-"`
	Followers  []Follower `json:"followers"`
	Deliveries []Delivery `json:"-"`
	Faults     []Fault    `json:"-"`
	Nodes      []Node     `json:"nodes"`
	Episodes   []Episode  `json:"episodes,omitempty"`
	Heads      []Head     `json:"heads,omitempty"`
	// Restored is the log of a point-in-time restore after workers drained it, or nil if the run had no restore.
	Restored []Event `json:"-"`
	// The names of the requested workloads and nemeses.
	Workloads []string `json:"workloads,omitempty"`
	Nemeses   []string `json:"nemeses"`
	// Busy holds chronological samples of the CPU use of unrelated processes.
	Busy []Busy `json:"busy,omitempty"`
	// Finds are violations that the harness observed directly, such as a node that failed to restart or failed to exit.
	Finds []string `json:"finds,omitempty"`
	Exits []Exit   `json:"exits,omitempty"`
}

// Busy is the fraction of CPU time that unrelated processes used between the previous sample, or the start of the run, and At.
type Busy struct {
	At     time.Duration `json:"at"`
	Others float64       `json:"others"`
}

const (
	// quietPart is the background load of an idle machine.
	quietPart = 0.1
	// mostPart caps the counted load, because the scheduler gives every process some CPU time.
	mostPart = 0.9
)

// Given returns the part of a duration that was available to the run.
func (b Busy) Given(of time.Duration) time.Duration {
	if b.Others <= quietPart {
		return of
	}
	return of - time.Duration(min(b.Others, mostPart)*float64(of))
}

// How a process ended.
const (
	Killed  = "killed"
	Stopped = "stopped" // on request, which must give status 0
	Itself  = "by itself"
)

// Exit records the exit of a node's process.
type Exit struct {
	Node     string        `json:"node"`
	At       time.Duration `json:"at"`
	How      string        `json:"how"` // Killed, Stopped or Itself
	Code     int           `json:"code"`
	Status   string        `json:"status"`    // a description
	LastLine string        `json:"last_line"` // of its output
}
