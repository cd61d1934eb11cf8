package main

import (
	"fmt"
	"slices"
	"strings"

	"cairn/bench/turn"
)

// job is what callers do with an aged store.
type job struct {
	name, title string
	work        string // see order
	callers     int
	elsewhere   bool // the callers are in a follower's zone, and use that follower if the store allows it
	random      bool // calls arrive at random times, at -rate; callers is then the size of a connection pool
	session     bool // a load must see its caller's writes, but need not be linearizable
	zones       bool // the job is one of zoneJobs
	hop         bool // a call ends when a worker starts on its event
	apart       bool // each caller has its own client
	zipf        bool // a few streams get most calls
	cold        bool // each turn starts with restarted servers whose files are not in the page cache
	whole       bool // a scan reads all aged events
	application bool // the job is one of applicationJobs

	// The job uses the aged streams from one tenth of them up to another, or so many new streams in each turn.
	from, to   int
	newStreams int
}

// allJobs are in the order in which they run, so that none changes what a later one finds. Loads come first. Decisions make their
// streams longer, so each job has its own: most for the one that appends most.
var allJobs = []job{
	{name: "load-cold", title: "load after a cold start, 64 callers", work: "load", callers: 64, cold: true, to: 10},
	{name: "load64", title: "load a stream, 64 callers", work: "load", callers: 64, to: 10},
	{name: "load-zipf", title: "load, 64 callers, Zipf distribution", work: "load", callers: 64, zipf: true, to: 10},
	{name: "load1", title: "load, 1 caller", work: "load", callers: 1, to: 10},
	{name: "load-other", title: "load, 1 caller, through a follower", work: "load", callers: 1, elsewhere: true, to: 10},
	arriving(job{name: "random-load", title: "linearizable load", work: "load", to: 10}),
	arriving(job{name: "random-session", title: "session load", work: "load", session: true, to: 10}),
	arriving(job{name: "random-load-other", title: "linearizable load in a follower's zone", work: "load", elsewhere: true, to: 10}),
	arriving(job{name: "random-session-other", title: "session load in a follower's zone", work: "load", session: true, elsewhere: true, to: 10}),
	{name: "scan", title: "events of a scan of 10,000", work: "scan", callers: 1, to: 10},
	{name: "scan-all", title: "events of a scan of the whole log", work: "scan", callers: 1, whole: true, to: 10},
	{name: "decide64", title: "decide, 64 callers", work: "decide", callers: 64, to: 7},
	{name: "decide1", title: "decide, 1 caller", work: "decide", callers: 1, from: 7, to: 9},
	{name: "decide-other", title: "decide, 1 caller, through a follower", work: "decide", callers: 1, elsewhere: true, from: 9, to: 10},
	arriving(job{name: "random-decide", title: "decide", work: "decide", to: 10}),
	arriving(job{name: "random-decide-other", title: "decide in a follower's zone", work: "decide", elsewhere: true, to: 10}),
	arriving(job{name: "random-append", title: "append", work: "append", newStreams: streams}),
	arriving(job{name: "random-append-other", title: "append in a follower's zone", work: "append", elsewhere: true, newStreams: streams}),
	{name: "dcb64", title: "decide over a tag query (DCB), 64 callers", work: "dcb", callers: 64, newStreams: 10_000},
	{name: "dcb1", title: "decide over a tag query, 1 caller", work: "dcb", callers: 1, newStreams: 1000},
	{name: "busy", title: "8 callers on one stream, one client", work: "decide", callers: 8, newStreams: 1},
	{name: "busy-apart", title: "8 callers on one stream, 8 clients", work: "decide", callers: 8, apart: true, newStreams: 1},
	{name: "follow", title: "1,000 subscribers, each to its own stream", work: "follow", callers: 1000, newStreams: 1000},
	{name: "follow-one", title: "1,000 subscribers to one stream", work: "follow", callers: 1000, newStreams: 1},
	{name: "append1", title: "append without a condition, 1 caller", work: "append", callers: 1, newStreams: streams},
	{name: "append64", title: "append without a condition, 64 callers", work: "append", callers: 64, zones: true, newStreams: streams},
	{name: "append200", title: "append without a condition, 200 callers", work: "append", callers: 200, newStreams: streams},
	hop(job{name: "group-hop", title: "append to handler", work: "group"}),
	hop(job{name: "group-hop-other", title: "append to handler in a follower's zone", work: "group", elsewhere: true}),
	hop(job{name: "workflow-hop", title: "awaited event to next step", work: "workflow"}),
	hop(job{name: "workflow-hop-other", title: "awaited event to next step in a follower's zone", work: "workflow", elsewhere: true}),
	application(job{name: "command1", title: "command, 1 caller", work: turn.Command, callers: 1}),
	application(job{name: "command64", title: "command, 64 callers", work: turn.Command, callers: 64}),
	application(job{name: "row1", title: "one row, 1 caller", work: turn.Row, callers: 1}),
	application(job{name: "row64", title: "one row, 64 callers", work: turn.Row, callers: 64}),
	application(job{name: "page1", title: "page of 20 rows, 1 caller", work: turn.Page, callers: 1}),
	application(job{name: "page64", title: "page of 20 rows, 64 callers", work: turn.Page, callers: 64}),
	application(job{name: "mix", title: "nine reads to one command, random arrivals", work: turn.Mix, callers: 32, random: true}),
	application(job{name: "job1", title: "job (Postgres with River), 1 caller", work: turn.Job, callers: 1}),
	application(job{name: "job64", title: "job (Postgres with River), 64 callers", work: turn.Job, callers: 64}),
	application(job{name: "workflow1", title: "workflow (Postgres with DBOS), 1 caller", work: turn.Workflow, callers: 1}),
	application(job{name: "workflow64", title: "workflow (Postgres with DBOS), 64 callers", work: turn.Workflow, callers: 64}),
}

// application returns j as a job of the application in package shop. These jobs run last, because their read models would
// slow the others.
func application(j job) job {
	j.application = true
	j.session = true
	if j.isTask() {
		j.newStreams = 1 // its number names the turn's consumer group, jobs or workflows
	}
	return j
}

// isTask reports whether the job needs a job queue or a workflow engine.
func (j *job) isTask() bool { return j.work == turn.Job || j.work == turn.Workflow }

// usesOrders reports whether the job needs the application's orders and read models.
func (j *job) usesOrders() bool { return j.application && !j.isTask() }

// arriving returns j with calls that arrive independently of each other, as the requests of a web application do.
func arriving(j job) job {
	j.title += ", random arrivals"
	j.callers = 32
	j.random = true
	j.zones = true
	return j
}

// hop returns a job that measures how soon a worker reacts to an append. A hop takes several requests and commits, so it
// runs at a tenth of the rate, at which the processors do not limit it.
func hop(j job) job {
	j = arriving(j)
	j.title += " at a tenth of the rate"
	j.hop = true
	j.newStreams = 1 // its number names the turn's consumer group
	return j
}

// onlyCairn reports whether the job uses a feature that the other stores lack.
func (j *job) onlyCairn() bool { return j.work == "follow" || j.hop }

// Names for sets of jobs.
const (
	freshJob        = "fresh"       // the appends and the scan on new stores, beside etcd and NATS
	agedJobs        = "aged"        // all others, except the application and the replays
	zoneJobs        = "zones"       // the aged jobs that are meant for -round-trip, also beside etcd
	applicationJobs = "application" // the jobs of package shop
	replayJobs      = "replay"      // the jobs that read the whole log on one server
)

func jobNames() (names []string) {
	for _, j := range allJobs {
		names = append(names, j.name)
	}
	for _, j := range allReplayJobs {
		names = append(names, j.name)
	}
	return append(names, agedJobs, zoneJobs, applicationJobs, replayJobs, freshJob)
}

// chooseJobs takes the jobs that a list names; "" = all.
func (s *settings) chooseJobs(list string) error {
	names := strings.Split(list, ",")
	if list == "" {
		names = jobNames()
	}
	for _, name := range names {
		if !slices.Contains(jobNames(), name) {
			return fmt.Errorf("-jobs: %q is none of %s", name, strings.Join(jobNames(), ", "))
		}
	}
	for _, j := range allReplayJobs {
		if slices.Contains(names, replayJobs) || slices.Contains(names, j.name) {
			s.replay.jobs = append(s.replay.jobs, j)
		}
	}
	s.fresh = slices.Contains(names, freshJob)
	s.zones = slices.Contains(names, zoneJobs)
	for _, j := range allJobs {
		set := agedJobs
		if j.application {
			set = applicationJobs
		}
		inSet := slices.Contains(names, set) || s.zones && j.zones
		if inSet || slices.Contains(names, j.name) {
			s.jobs = append(s.jobs, j)
		}
	}
	return nil
}

// agedStreams returns the number of aged streams that the stores begin with. The application alone needs none.
func (s *settings) agedStreams() int {
	if slices.ContainsFunc(s.jobs, func(j job) bool { return !j.application }) {
		return s.streams
	}
	return 0
}
