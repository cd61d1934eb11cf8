package server

import (
	"cmp"
	"context"
	"log/slog"
)

// hinting is a slog.Handler that adds a "hint" attribute with advice for the operator to every warning and error.
type hinting struct{ slog.Handler }

// Handle adds the hint for the record's message, unless the record already has one.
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

// WithGroup implements slog.Handler.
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
	ofLibrary     = "this message comes from a library; the node logs a separate message if you need to act"
	triedAgain    = "the node retries; if this persists, check the disk or the node named in this message"
	slowerStart   = "nothing is lost, but the next start may take longer"
	oldFiles      = "these files are obsolete, and are removed at the next attempt"
	afterCrash    = "this is normal after a crash, and nothing is lost"
	slower        = "nothing is lost, but some requests take longer"
	catchesUp     = "the node retries or falls back to another way of catching up"
	goesOnAsIs    = "the node keeps running; if this repeats, restart it"
	correctFiles  = "correct the files; until then the old ones stay in use"
	clientLeft    = "a client disconnected or was too slow, or the node was stopping"
	unnoticed     = "the node is serving, but cannot notify systemd; check the service unit"
	mayNotDelete  = "give the nodes permission to delete from the archive, or wait until its retention lock expires"
	badDefinition = "correct the definition; 'cairn projection status' names the event, and the old definition stays in use"
)

// hints maps log messages to advice for the operator. TestMessages checks that every warning and error in the code is
// listed here or supplies its own hint.
var hints = map[string]string{
	// Members.
	"node not added: it does not support the cluster version":                   "upgrade Cairn on that node",
	"node not added: its Raft log belongs to another cluster":                   "if it belongs here, export its events and move its data aside: docs/recovery.md#two-clusters-met",
	"node not added: it does not answer at the Raft address that it advertises": "open the -raft port between the machines, or set -advertise-raft",
	"node refused: its id belongs to another live node":                         "change the -id of one of them",
	"member ignored: its profile is not that of a Cairn node":                   "another program uses the same address, so change one of them",

	"the gossip connects two clusters: this node keeps its log; if it is meant to join the other cluster, start it with an empty data directory": "correct -join, and delete no data, because each log may have events that the other lacks: docs/recovery.md#two-clusters-met",

	"another node has applied different events: votes and entries between the two nodes are blocked": "see docs/recovery.md#a-disk-was-rolled-back",

	"could not take over as leader":                            triedAgain,
	"no longer leading":                                        "if this repeats, remove the cause or raise -heartbeat-timeout: docs/recovery.md#frequent-elections",
	"could not start an election early":                        "the election starts after the heartbeat timeout instead; please report this, with this line",
	"leadership not transferred":                               triedAgain,
	"transferring leadership with entries in flight":           "clients retry their appends",
	"raft configuration change failed":                         triedAgain,
	"could not record the cluster size in the log":             triedAgain,
	"could not store the upgrade state":                        triedAgain,
	"cluster version not raised":                               triedAgain,
	"could not store the applied indexes of the other servers": triedAgain,
	"raft rejected the new timeouts":                           ofLibrary,
	"could not accept a connection":                            "raise the node's limit of open files",
	"stopped serving calls from other nodes":                   "restart the node, and please report this, with this line",

	// Clocks.
	"the clock of an earlier leader was ahead: the times of events advance at half speed until the clocks reach them": "no action is needed; until then, redelivering a crashed worker's events may take twice as long",

	"the clock is far ahead of the last time in the log: expiry ignores the jump until nodes have run with the new time for a day": "correct the clock if it is wrong; this message is expected if all nodes were down for a long time",

	// Secrets and certificates.
	"could not reload the cluster secret":                              correctFiles,
	"could not reload the node certificates":                           correctFiles,
	"the new certificate can't be used; the previous one stays in use": correctFiles,
	"the certificate has expired: clients will refuse it":              "replace the -tls-cert and -tls-key files; the node reloads them automatically",
	"could not rotate the cluster secret":                              triedAgain,
	"a gossip key is invalid":                                          goesOnAsIs,
	"an old gossip key is still accepted":                              goesOnAsIs,
	"the gossip still uses its old key":                                goesOnAsIs,
	"the gossip could not be restarted at another address":             goesOnAsIs,

	// Data.
	"another node's log or rows differ from this node's":             "the diverged node downloads all data again; inspect its old data and then delete it: docs/recovery.md#damaged-data",
	"events were changed on the disk, and their checksums with them": "run 'cairn verify', and find out who modified the files",
	"segment is damaged":                                         "the node corrects the segment or fetches a copy; if this happens again, replace the disk",
	"repaired corrupt data at startup":                           "if this happens again, replace the disk",
	"replacing a corrupt snapshot":                               "if this happens again, replace the disk",
	"moving corrupt data aside at startup":                       "the node reuses its intact segments and downloads the rest; delete the old data only when it is a voter again: docs/recovery.md#damaged-data",
	"background task makes no progress":                          "check the disks and the archive; /debug/pprof/goroutine shows where the task waits: docs/watch.md#background-tasks",
	"background task keeps failing":                              "fix the cause that the error names; the node keeps retrying",
	"emptying raft's log":                                        afterCrash,
	"dropping damaged entries that a snapshot covers":            afterCrash,
	"snapshot not fetched":                                       catchesUp,
	"state not folded, it is fetched":                            catchesUp,
	"could not remove the files of an earlier snapshot download": catchesUp,
	"superseded snapshot not removed":                            oldFiles,
	"unfinished snapshot not removed":                            oldFiles,
	"removing an old image":                                      oldFiles,
	"replaying all definitions and erasures":                     "nothing is lost, but this start takes longer; please report the error",
	"removing a checkpoint that was not used":                    oldFiles,
	"could not remove the bootstrap promise":                     oldFiles,
	"the versions of streams were not loaded":                    slower,
	"the index is not compacted":                                 slower,
	"pebble":                                                     ofLibrary,
	"a witness has not signed a tree head":                       "check that witness; until it recovers, tree heads lack its signature",

	// Projections and timers.
	"not activated, although it is ready on this node":                                              "a projection or schema is waiting for the node named in this message; check that node",
	"not activated: one event would make its guards reject every append":                            badDefinition,
	"a blocked definition is withdrawn, because an erasure waits for the old one to be built again": badDefinition,
	"workflows that lack removed events were not woken":                                             "they stay suspended until their next event; use 'cairn workflow wake' or 'cairn workflow end' to resolve them",
	"a timer's append was refused":                                                                  "'cairn timer list --refused' shows the reason",
	"workflow start ignored because its tag was already used":                                       "each tag runs once; use a new tag for each run",

	// The archive.
	"cannot update the archive; retrying":                                        "'cairn cluster status' shows the cause, such as missing permissions",
	"files of the archive are missing or damaged, and are stored again":          "find out what modifies them, such as a lifecycle rule of the bucket",
	"a file of the archive is damaged, and is stored again if needed":            "if this repeats, check the archive's storage",
	"cannot remove erased payloads from the archive; retrying":                   mayNotDelete,
	"cannot remove deleted data from the archive; retrying":                      mayNotDelete,
	"cannot archive the snapshot state, so a restore will take longer; retrying": "no event is at risk; if the error names a damaged file, run 'cairn check' on this node",
	"an erased payload has returned to the archive, and is removed again":        "find out what has stored the file, such as a gateway that delays uploads, or a tool that restores old versions",
	"the archive lacks what another node has stored":                             "give all nodes the same -archive: a bucket, or a directory that is mounted on all",
	"a backup could not be noted in the log":                                     "the backup is complete anyway",
	"cannot remove erased payloads from the archives of earlier logs; retrying":  mayNotDelete + "; if another cluster still uses such a log, repeat the erasure there",

	"another cluster stores other events of the same log in the archive: perhaps a copy of a machine runs with the same -archive": "stop the copy, or give it another -archive; this cluster's log is at the location named in this message",

	// Requests.
	"request failed":                                    "one request got status 500; if this repeats, check the disk",
	"handler panicked":                                  "one request got status 500 because of a bug in Cairn; please report it, with this line",
	"answer broken off":                                 clientLeft,
	"requests were cut off":                             clientLeft,
	"an append is answered without its receipts":        "use 'cairn receipt' to create them later",
	"subscribers read the newest events for themselves": slower,
	"could not register a metric":                       "the other metrics are served; please report this, with this line",

	// Starting and stopping.
	"closing with calls in progress":                            slowerStart,
	"closing with unresolved raft futures":                      slowerStart,
	"ended by a second signal":                                  slowerStart,
	"could not notify the service manager that the node is up":  unnoticed,
	"the watchdog setting of the service manager can't be read": unnoticed,
}
