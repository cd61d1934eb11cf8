// Command bench-peers compares Cairn with Postgres, River, DBOS, etcd and NATS JetStream, using the same workload, machine and disk.
//
//	make bench-peers
//	make bench-peers PEERSFLAGS='-jobs aged -streams 100000 -secret -https -repeat 3'
//	make bench-peers PEERSFLAGS='-jobs zones -streams 1000 -round-trip 2ms -fsync 2ms'
//	make bench-peers PEERSFLAGS='-jobs application -streams 5000 -round-trip 2ms -secret -https -tokens'
//	make bench-peers PEERSFLAGS='-jobs replay -repeat 3'
//	make bench-peers BEFORE=../cairn-0.4
//	make bench-languages bench-peers PEERSFLAGS='-jobs aged -languages python,asyncio,typescript'
//	make bench-programs && bin/bench-peers -jobs load64 -only cairn -profile
//
// # Aged stores, compared with Postgres
//
// These jobs model a command handler: load a stream, make a decision, and append with the expected version. Each store
// holds 10,000 streams of 20 events, with about 256 bytes of JSON per event. A stream's events are far apart in the
// log. Each call picks a random stream and verifies every event.
//
//   - Cairn has three nodes. Its segments are so small that about eight are full, and the benchmark waits until every node has compressed
//     all aged events. All other node and client settings are the defaults, so the nodes scrub their files during every turn.
//   - Postgres must be installed: apt-get install postgresql. It has a primary and two standbys, and a commit waits for one of them. The
//     table has a unique index on stream and version, and fits into the server's buffers. A client has up to 32 connections, and prepared
//     statements. After a conflict it reads the new events immediately. It always uses the primary. Under root it runs as the user postgres,
//     which needs access to -data.
//
// All stores run at the same time and take turns at each job. A turn starts when all servers are idle. Decision jobs
// lengthen streams, so they run after the load jobs, and each has its own streams. Keep their turns short, because a
// fast store adds one event per second to each of those streams. The single-stream job starts each turn with an empty
// stream, so its rate falls as -seconds grows.
//
// The cold job restarts the servers and evicts their files from the page cache before each turn, and has no warm-up.
// Before the other jobs, each store serves every aged stream once, so that its cache is warm. The DCB jobs select a
// cart's events by tag and start with empty carts. Postgres runs them in SERIALIZABLE transactions.
//
// Subscribers are spread evenly over Cairn's nodes. Events are appended one at a time, and delivery latency is measured
// from the call to Append.
//
// The callers are a separate binary, bench/caller. With BEFORE, make also builds it with the client of that checkout,
// so "Cairn before" uses both the nodes and the client of that version.
//
// The callers in Python and TypeScript load, decide and read pages in the same way, and parse each event and row. make bench-languages
// installs their drivers for Postgres, and needs micromamba and npm.
//
// # Zones
//
// With -round-trip, the servers of each aged store reach each other through relays that delay the bytes. With -fsync,
// a seccomp filter holds each of their syncs for that time. In both cases a client has up to 64 connections to Postgres.
//
// The jobs "zones" also measure etcd, with one key per event. Most of them have random arrivals: calls start as a
// Poisson process, however long earlier ones take. A client in a follower's zone uses the node of Cairn or etcd in that
// zone, or the distant primary of Postgres. Postgres never asks a standby before a read, so its loads are not
// linearizable during a failover.
//
// Only Cairn has the hops. "group-hop" measures from the call of Append until a consumer group's handler starts.
// "workflow-hop" measures until a workflow, which was waiting for that event with a timeout, starts its next step.
//
// # The application
//
// The jobs "application" measure commands, rows, pages, background jobs and workflows. Package shop defines their results,
// and bench/README.md describes the method. They use the servers and turns of the aged stores, and run after all other
// aged jobs. If they run alone, the stores have no aged streams, and Cairn has segments of the default size.
//
// For Postgres, the command in ./engines runs the background jobs with River and the workflows with DBOS.
//
// # Replays
//
// The jobs "replay" build read models from a whole log, list past rows and scan the log. Each store has one server, without TLS or
// tokens. bench/README.md describes the method.
//
// # Fresh stores, compared with etcd and NATS
//
// This is the job "fresh". With BEFORE it uses the earlier nodes with the current client.
//
// The workload: events of 256 bytes of JSON in 1,000 streams, written by 1, 64 and 256 writers that each send one event when the last
// one is acknowledged, and by 8 writers with 100 events a request; then a scan, which reads the first events with their data.
// Each store runs as three real servers with new data directories and default settings, except where named here. It is used by
// its own client, connected to the leader:
//
//   - etcd: a Put of a new key for each event, a Txn for 100; the scan is a stream of the range.
//   - NATS JetStream: a stream stored in files on three servers, Publish, which waits for its acknowledgement, and PublishAsync
//     for 100, which then waits for all; the scan is an ordered consumer. Once with sync_interval: always, and once with the
//     default, which acknowledges events before they are on disk.
//   - Cairn: any HTTP/1.1 client, here Go's net/http, and package client.
//
// Each store is first loaded with the events for the scan, and each measurement has a warm-up phase. With -repeat,
// every second round measures the stores in reverse order, and results are aggregated over all rounds.
//
// # The report
//
// The report contains the results, the client and server CPU time per event, and the servers' idle resource use. Server
// logs are written to the -out directory. Clients and servers share the CPUs, so results from different runs are not
// comparable and the machine must be otherwise idle.
//
// With -profile, the last turn of each job leaves CPU profiles of Cairn's nodes and of the Go caller in -out, such as
// cairn/page64-go-leader.pprof, -follower-1.pprof and -caller.pprof. A node's profile lasts whole seconds.
//
// All servers listen on loopback. At the end, even after Ctrl-C, they are stopped and their data is removed, unless -keep is set.
package main
