package node

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"cairn/cluster/storage"
	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// damageKind groups the files that have the same remedies.
type damageKind string

const (
	undamaged       damageKind = ""
	damagedSegment  damageKind = "segment"
	damagedErased   damageKind = eventlog.ErasedName
	damagedState    damageKind = "state"
	damagedMetadata damageKind = "metadata"       // Raft's files, and small files that could not be restored
	outdatedState   damageKind = "outdated state" // the next entries need payloads that have been overwritten
)

// damage identifies a corrupt or missing file.
type damage struct {
	kind damageKind
	file string // a name in the event log's directory, or a path within the data directory
}

var stateDamage = damage{damagedState, "state"}

// classify returns the damage that err reports, or the zero value.
func classify(err error) damage {
	if e, ok := errors.AsType[*eventlog.CorruptError](err); ok {
		return logDamage(e.File)
	}
	if errors.Is(err, fsm.ErrTooFarBehind) {
		return damage{outdatedState, string(outdatedState)}
	}
	if errors.Is(err, fsm.ErrStateCorrupt) || pebble.IsCorruptionError(err) {
		return stateDamage
	}
	if e, ok := errors.AsType[*snapshot.CorruptError](err); ok {
		if strings.HasSuffix(e.File, ".seg") {
			return logDamage(e.File)
		}
		return metadataDamage(e.File)
	}
	if e, ok := errors.AsType[*datadir.DamageError](err); ok {
		return metadataDamage(e.File)
	}
	if e, ok := errors.AsType[*datadir.MissingPartError](err); ok {
		return damage{damagedMetadata, e.Part}
	}
	if e, ok := errors.AsType[*storage.StartError](err); ok && e.Rejoin() {
		return damage{damagedMetadata, e.File}
	}
	return damage{}
}

func logDamage(path string) damage {
	name := filepath.Base(path)
	if name == eventlog.ErasedName {
		return damage{damagedErased, name}
	}
	return damage{damagedSegment, name}
}

var withinDataDir = regexp.MustCompile(`(raft/snapshots|logs/main)/.*`)

func metadataDamage(path string) damage {
	return damage{damagedMetadata, cmp.Or(withinDataDir.FindString(path), filepath.Base(path))}
}

// damagedFile, in the raft directory, passes damage to the next process. Its first line is the name of a segment or another
// damageKind, and the rest is the error. Release 0.7 uses the same format.
const damagedFile = "DAMAGED"

func encodeDamage(d damage, cause error) []byte {
	if d.kind == damagedSegment {
		return fmt.Appendf(nil, "%s\n%v", d.file, cause)
	}
	return fmt.Appendf(nil, "%s\n%v", d.kind, cause)
}

func decodeDamage(b []byte) (d damage, cause error) {
	name, text, _ := strings.Cut(string(b), "\n")
	if kind := damageKind(name); kind == damagedState || kind == damagedMetadata || kind == outdatedState {
		return damage{kind, name}, errors.New(text)
	}
	return logDamage(name), errors.New(text)
}
