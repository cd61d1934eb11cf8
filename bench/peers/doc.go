// Command bench-peers measures Cairn beside Postgres, etcd and NATS JetStream: the same work for each, on the same machine and disk.
//
//	make bench-peers
//	make bench-peers PEERSFLAGS='-jobs aged -streams 100000 -secret -https -repeat 3'
//	make bench-peers BEFORE=../cairn-0.4
//	make bench-languages bench-peers PEERSFLAGS='-jobs aged -languages python,asyncio,typescript'
//	make bench-programs && bin/bench-peers -jobs load64 -only cairn -profile
//
// # Aged stores, beside Postgres
//
// These jobs are what an application does: it loads a stream, decides, and appends at that version. A store has 10,000 streams of 20
// events, with about 256 bytes of JSON each. The events of a stream lie far apart. Calls pick their stream at random, and check every event.
//
//   - Cairn has three nodes. Its segments are so small that about eight are full, and the benchmark waits until every node has packed
//     all aged events. The nodes don't look for damage in old files. Everything else has its default, also in the client.
//   - Postgres must be installed: apt-get install postgresql. It has a primary and two standbys, and a commit waits for one of them. The
//     table has a unique index on stream and version, and fits into the server's buffers. A client has up to 32 connections, and prepared
//     statements. After a conflict it reads the new events at once. It always uses the primary. Under root it runs as the user postgres,
//     who must be able to reach -data.
//
// All stores run at the same time, and take turns at each job. A turn begins when all servers are idle. Decisions make streams longer,
// so they come after the loads, and each job has its own streams. Keep their turns short: a fast store adds one event a second to each of
// these. The callers on one stream begin with an empty one in each turn, so their rate falls with -seconds.
//
// Followers are spread evenly over Cairn's nodes. One event is appended at a time, and its delay counts from the call of Append.
//
// The callers are a program of their own, bench/caller. With BEFORE, make builds it with the client of that checkout, too. So "Cairn
// before" has both the nodes and the client of that version.
//
// The callers in Python and TypeScript load and decide in the same way, and parse the data of each event. make bench-languages
// installs their drivers for Postgres, and needs micromamba and npm.
//
// # Fresh stores, beside etcd and NATS
//
// This is the job "fresh". With BEFORE it has the earlier nodes, but today's client.
//
// The work: events of 256 bytes of JSON in 1,000 streams, written by 1, 64 and 256 writers that each send one event when the last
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
// Each store first gets the events of the scan, and each figure warms up before it counts. With -repeat, every second round
// measures the stores in the opposite order, and a figure is taken over all rounds.
//
// # The report
//
// The report has the figures, what an event costs each side in processor time, and what the servers use without clients. The output
// of the servers is in the directory of -out. Clients and servers share the processors, so figures of different runs can't be
// compared, and the machine must do nothing else.
//
// All servers listen on loopback. At the end, also after Ctrl-C, they are stopped and their data is removed.
package main
