// Command bench-scale measures how performance changes as the log grows. It loads one log in steps, up to 20 million
// events by default. After each step it measures appends, memory, restarts, disk use, cold reads, a scan and a
// projection build. The result table has one column per step.
//
//	make bench-scale
//	make bench-scale SCALEFLAGS='-rows 200000,400000 -nodes 3 -figures restart,scan'
//
// It starts real cairn-node processes with default settings on free loopback ports and sends them HTTP requests. Environment
// variables CAIRN_… are passed on. A run to 20 million events takes half an hour and about 15 GB of disk for each node. The
// machine should be otherwise idle. Its speed can change within minutes, so compare figures only within a table.
//
// The events add items to carts, 100 per append, each to a different cart. An item is one of 4,096 products and takes
// 256 bytes. One event in ten creates a stream and the others go to random streams, so a log of n events has n/10
// streams. Each event has three tags: a customer (four streams each), one of 20 regions, and left:1 or right:1. For
// each step, 20 streams of exactly 100 events are spread evenly over the whole log. The measurements themselves append
// less than 1% of the events.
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
// Measurements that read /proc or drop the page cache work on Linux only.
package main
