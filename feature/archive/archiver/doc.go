// Package archiver is the background task that keeps a cluster's archive up to date. It decides which node uploads, and
// when. Package archive implements the file layout and the stores.
//
// One node, preferably a follower, is the active uploader. It gives new events priority over inherited segments,
// snapshot state, signed tree heads and heartbeats. It announces a recovery point only when the archive has every event
// acknowledged before that time. Every node removes erased payloads from the archive, and uploads its last events at
// shutdown.
//
// Appends never wait for the archive, so it lags behind the log. Two nodes may both consider themselves active, in
// which case they upload the same files.
//
// Package server/node calls New, Start, Close, Finish and NoteStop once each, in that order. Any goroutine may call the
// other methods. A node without an archive has a nil *Archiver, whose Tell, Failing, Age, Close, Finish and NoteStop do
// nothing.
package archiver
