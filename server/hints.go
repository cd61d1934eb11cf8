package server

import (
	"cmp"
	"context"
	"log/slog"
)

// hinting is a handler that adds to each warning and error what to do about it, so that nobody has to look it up.
type hinting struct{ slog.Handler }

// Handle adds the hint of the message, unless the line has its own.
func (h hinting) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn && !hasHint(r) {
		r = r.Clone()
		r.AddAttrs(slog.String("hint", cmp.Or(hints[r.Message], ofLibrary)))
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs returns a handler that adds attributes to each line.
func (h hinting) WithAttrs(attrs []slog.Attr) slog.Handler {
	return hinting{h.Handler.WithAttrs(attrs)}
}

// WithGroup returns a handler that names the attributes that follow.
func (h hinting) WithGroup(name string) slog.Handler { return hinting{h.Handler.WithGroup(name)} }

func hasHint(r slog.Record) (found bool) {
	r.Attrs(func(a slog.Attr) bool {
		found = a.Key == "hint"
		return !found
	})
	return found
}

// Hints that several messages share.
const (
	ofLibrary     = "a library reports this; if you must act, the node says so in a line of its own"
	triedAgain    = "this is tried again; if it goes on, check the disk or the node that the line names"
	slowerStart   = "nothing is lost, but the next start may take longer"
	oldFiles      = "these are old files, which are removed next time"
	afterCrash    = "this is usual after a crash, and nothing is lost"
	slower        = "nothing is lost, but some requests take longer"
	catchesUp     = "the node catches up in another way"
	goesOnAsIs    = "the node goes on as before; if this repeats, restart it"
	correctFiles  = "correct the files; until then the old ones stay in use"
	clientLeft    = "a client left or was too slow, or the node was stopping"
	unnoticed     = "the node serves, but systemd doesn't know; check the unit of the service"
	mayNotDelete  = "give the nodes the right to delete in the archive, or wait until its lock ends"
	badDefinition = "correct the definition; 'cairn projection status' names the event, and the old definition stays in use"
)

// hints say what to do about a message. TestMessages checks that each warning and error of the code is here, or has
// a hint of its own.
var hints = map[string]string{
	// Members.
	"node not added: it does not support the cluster version":                   "upgrade Cairn on that node",
	"node not added: its Raft log belongs to another cluster":                   "if it belongs here, start it with an empty directory: docs/recovery.md#lost-a-disk",
	"node not added: it does not answer at the Raft address that it advertises": "open the port of -raft between the machines, or set -advertise-raft",
	"node refused: its id belongs to another live node":                         "change the -id of one of them",
	"member ignored: its profile is not that of a Cairn node":                   "another program uses the same address, so change one of them",

	"the gossip connects two clusters: this node keeps its log; if it is meant to join the other cluster, start it with an empty data directory": "correct -join; if you have restored or recovered several nodes, keep one and empty the others: docs/recovery.md#two-clusters-met",

	"another node has applied other events than this one: no votes and no entries go between them": "see docs/recovery.md#a-disk-was-rolled-back",

	"could not take over as leader":                    triedAgain,
	"leadership not transferred":                       triedAgain,
	"transferring leadership with entries in flight":   "clients try their appends again",
	"change of servers failed":                         triedAgain,
	"size of the cluster not written to the log":       triedAgain,
	"the state of an upgrade is not stored":            triedAgain,
	"cluster version not raised":                       triedAgain,
	"what the other servers have applied is not noted": triedAgain,
	"raft refuses a timeout":                           ofLibrary,
	"accept a connection":                              "unless the node is stopping, give it more file handles",
	"calls of other nodes are no longer served":        "unless the node is stopping, give it more file handles, and restart it",

	// Clocks.
	"the clock of an earlier leader was ahead: the times of events advance at half speed until the clocks reach them": "do nothing; until then, the work of a crashed worker may wait twice as long",

	"the clock is far ahead of the last time in the log: until nodes have run with it for a day, rules end streams by the time before": "set the clock if it is wrong; it is right if all nodes were off for long",

	// Secrets and certificates.
	"the cluster's secret could not be read again":                     correctFiles,
	"certificates of nodes could not be read again":                    correctFiles,
	"the new certificate can't be used; the previous one stays in use": correctFiles,
	"the certificate has expired: clients will refuse it":              "replace the files of -tls-cert and -tls-key; the node loads them by itself",
	"the cluster's secret is not changed":                              triedAgain,
	"a gossip key is invalid":                                          goesOnAsIs,
	"an old gossip key is still accepted":                              goesOnAsIs,
	"the gossip still uses its old key":                                goesOnAsIs,
	"the gossip could not be restarted at another address":             goesOnAsIs,

	// Data.
	"a node has another log, or other rows, than this one":           "the node that differs copies everything again; examine its old data, and then delete them: docs/recovery.md#damaged-data",
	"events were changed on the disk, and their checksums with them": "run 'cairn verify', and find out who wrote there",
	"segment is damaged": "the node fetches it from another one; if this happens again, replace the disk",
	"segment not repaired: the node stops when it is read": "start another node that has it, or run 'cairn repair'",
	"segment not packed":                              triedAgain,
	"segment not read by the scrubber":                triedAgain,
	"emptying raft's log":                             afterCrash,
	"dropping damaged entries that a snapshot covers": afterCrash,
	"snapshot not fetched":                            catchesUp,
	"state not folded, it is fetched":                 catchesUp,
	"removing files fetched earlier":                  catchesUp,
	"superseded snapshot not removed":                 oldFiles,
	"unfinished snapshot not removed":                 oldFiles,
	"removing an old image":                           oldFiles,
	"removing a checkpoint that was not used":         oldFiles,
	"promise not removed":                             oldFiles,
	"the versions of streams were not loaded":         slower,
	"the index is not compacted":                      slower,
	"pebble":                                          ofLibrary,
	"a witness has not signed a tree head":            "check that witness; until then, heads lack its signature",

	// Projections and timers.
	"not in force, although it is ready on this node":                                               "a projection or schema waits for the node that the line names, so check that node",
	"not put in force: its guards would refuse every append, because of one event":                  badDefinition,
	"a blocked definition is withdrawn, because an erasure waits for the old one to be built again": badDefinition,
	"processes that lack removed events were not woken":                                             "they sleep on until another event comes; 'cairn process wake' or 'cairn process end' ends that",
	"timers are late: their appends could not be proposed, and are tried again":                     triedAgain,
	"a timer's append was refused":                                                                  "the stream $timers says why",

	// The archive.
	"the archive can't be kept up to date; this is tried again":                     "'cairn cluster status' says why, for example because rights are missing",
	"files of the archive are missing or damaged, and are stored again":             "find out who changes them, for example a lifecycle rule of the bucket",
	"a file of the archive is damaged, and is stored again if needed":               "if this repeats, check the archive's storage",
	"the archive keeps erased payloads; removing them is tried again":               mayNotDelete,
	"the archive keeps deleted data; removing it is tried again":                    mayNotDelete,
	"the archive gets no new state, so a restore takes longer; this is tried again": "no event is at risk; if the error names a damaged file, run 'cairn check' on this node",
	"the archive lacks what another node has stored":                                "give all nodes the same -archive: a bucket, or a directory that is mounted on all",
	"a backup could not be noted in the log":                                        "the backup is complete anyway",
	"archives of earlier logs keep erased payloads; removing them is tried again":   mayNotDelete + "; if another cluster goes on with such a log, erase there, too",

	"another cluster stores other events of the same log in the archive: perhaps a copy of a machine runs with the same -archive": "stop the copy, or give it another -archive; this cluster's log is in the place that the line names",

	// Requests.
	"request failed":                                    "one request got status 500; if this repeats, check the disk",
	"handler panicked":                                  "one request got status 500 because of a bug in Cairn; please report it, with this line",
	"answer broken off":                                 clientLeft,
	"requests were cut off":                             clientLeft,
	"an append is answered without its receipts":        "'cairn receipt' makes them later",
	"subscribers read the newest events for themselves": slower,
	"metric left out":                                   "the other metrics are served; please report this, with this line",

	// Starting and stopping.
	"closing with calls in progress":                            slowerStart,
	"raft has not answered all calls":                           slowerStart,
	"ended by a second signal":                                  slowerStart,
	"can't tell the service manager that the node is up":        unnoticed,
	"the watchdog setting of the service manager can't be read": unnoticed,
}
