// Command bench-scale measures how performance changes as the log grows. It loads one store per step, up to 20 million
// events by default. It then measures appends, memory, restarts, disk use, cold reads, a scan, an erasure and a
// projection build on each store. With -nodes 3, two nodes copy the loaded store first, and one of them is finally replaced by an
// empty one. The result table has one column per step.
//
//	make bench-scale
//	make bench-scale SCALEFLAGS='-rows 200000,400000 -nodes 3 -figures restart,scan'
//
// It starts real cairn-node processes with default settings on free loopback ports and sends them HTTP requests. Environment
// variables CAIRN_… are passed on. The run checks the free disk space first, resumes after an interruption, and deletes its
// data when it succeeds. The machine should be otherwise idle once loading has finished. Its speed can change within
// minutes, so compare figures only within a table.
//
// Each append has 100 events with random client-chosen UUIDs and two tags: a customer (four streams each) and one of 20
// regions. An event names one of 4,096 products. A stream receives nine events within 16,000 positions, and the
// remaining tenth of the events go to random carts of any age. Every third stream is a session, which expires after ten
// seconds. Three projections fold the first or last event of streams, which makes 0.23 row updates per event. For each
// step, 20 streams of exactly 100 events are spread evenly over the whole log. Measuring appends adds up to 750,000 events.
//
// Two subcommands measure disaster recovery. archive loads such a log with a projection, and has a node archive it to a
// local S3 server that adds 40 ms to each request. restore restores that archive, joins two more nodes, and compares
// all events, all rows and 100 proofs with the originals; it can be repeated. CPU time covers cairn and the nodes. An
// earlier release cannot read a later release's log, so give it its own -dir and select its binaries with -bin. The
// archive includes saved state only after the node has taken a snapshot, so set CAIRN_SNAPSHOT_BYTES=8MiB for fewer
// than a million events.
//
//	make build && go build -C feature/archive/s3server -o "$PWD/bin/s3server" ./serve
//	go run ./bench/scale archive -events 20000000
//	go run ./bench/scale restore
//
// The subcommand tenants measures whether one tenant pays for the others. For each binary, it builds the application of
// docs/tenants.md on one node with 500 tenants, and on another with 5,000. Each tenant has a token, an expiry rule, ten
// chores of two events each, a session and four pending timers. For every 50 tenants there are 20 live pages, one finished
// erasure and one superseded projection definition. It uses only requests that release 0.8 accepts.
//
//	go run ./bench/scale tenants -bin OLD/cairn-node,bin/cairn-node
//
// The nodes then run in turns, one at a time, each from a fresh copy of its data. The table shows the median CPU time of the
// node, from the start of an action until the node is quiet again, so it includes background work. An action that takes longer
// than -bound by the wall clock is reported as over that time, and is not repeated. Each figure is printed when it is measured,
// and an interrupted run prints the table so far. A wrong response fails the run.
//
// Expiry is measured after the turns, on a node that gets its rules after its start, because a restart of all nodes delays
// expiry. The figure includes about a second of idling, until the node's next search.
//
// The scrubber verifies all files at a limited rate and then pauses for a minute, so a short measurement would depend on its
// phase. It is therefore switched off, except for one row: the average of the first minute after a start, which all nodes
// spend idling at the same time.
//
// The subcommand daily measures what removing data costs in a store in daily use, at two sizes that are ten times apart. Each
// store is one node with an archive directory, and has as many orders, open sessions and expired visits. An order has a row
// of 1 KB, and counts towards the totals of its customer and its day. It uses only requests that release 0.9 accepts.
//
//	go run ./bench/scale daily -bin OLD/cairn-node,bin/cairn-node
//
// All nodes run at once, because the figures are bytes and CPU time. A removal is measured from its request until the data is
// gone and the archive has not changed for -settle. Bytes read and written are those of system calls, including the network.
// During the trickle, a visit expires and the oldest session is deleted every two seconds. The trickle stands for an hour, so
// the node's -wipe-deadline is set to its length. The daily removal of deleted data from the archive is not included, nor is the daily
// upload of the state. An erasure brings that upload forward, so one erasure precedes the measured ones.
//
// Measurements that read /proc or the CPU time, or drop the page cache, work on Linux only.
package main
