package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// These files in a log's directory keep copies of a cluster from modifying the original's archive.
const (
	claimPrefix = "claim-"  // followed by a server ID; contains a Claim until Adopt voids it
	adoptedFile = "adopted" // written only by Adopt, with new contents each time; permits erasures in the archives of earlier logs
)

// Claim identifies the data directory from which a server uses the archive. The server renews it regularly, and stores
// each Serial in that directory first. A copy of the directory therefore soon has a lower one than the archive.
type Claim struct {
	Serial int64  `json:"serial"`
	Host   string `json:"host"`
	Path   string `json:"path"`
	// Instance is datadir.Dir.Instance. It distinguishes clones that have the same host name and path.
	Instance string `json:"instance,omitzero"`
}

// ErrNotAdopted means that no operator has confirmed that this cluster replaces the one whose files it would modify.
var ErrNotAdopted = errors.New("this cluster may be a copy, so it does not modify the original's archive")

func (a *Archiver) notAdopted() error {
	return fmt.Errorf("%w. If it has replaced the original, run 'cairn cluster adopt-archive %s'; otherwise give it a different -archive", ErrNotAdopted, a.Place())
}

// StoreClaim renews this server's claim. Call it only after an Upload or Probe has succeeded.
func (a *Archiver) StoreClaim(ctx context.Context, c Claim) error {
	a.mu.Lock() // takeOver tries the directories of other clusters
	defer a.mu.Unlock()
	b, _ := json.Marshal(c) // numbers and strings cannot fail to encode
	return a.send(ctx, claimPrefix+a.Server, bytes.NewReader(b), false)
}

// checkClaim returns ErrNotAdopted if the directory is claimed by the original of this node, unless Adopt was called
// after the first such result. Voiding the claim is not enough, because an original that is still running renews it.
func (a *Archiver) checkClaim(ctx context.Context) error {
	if a.CheckCopy == nil || a.matched == a.Log.LogID() {
		return nil
	}

	// Adopt writes the two files in the opposite order, so a concurrent call is noticed now or at the next attempt.
	adoption, err := readOptional(ctx, a.Store, a.dir()+"/"+adoptedFile)
	if err != nil {
		return err
	}
	adoptedSince := a.rejectedIn == a.dir() && len(adoption) > 0 && !bytes.Equal(adoption, a.oldAdoption)
	if adoptedSince {
		return nil
	}

	b, err := readOptional(ctx, a.Store, a.dir()+"/"+claimPrefix+a.Server)
	if err != nil {
		return err
	}
	var c Claim
	voided := len(b) > 0 && json.Unmarshal(b, &c) != nil // Adopt overwrites a claim with text that is not JSON
	if voided {
		return nil
	}

	if err := a.CheckCopy(c); err != nil {
		if a.rejectedIn != a.dir() {
			a.rejectedIn = a.dir()
			a.oldAdoption = adoption
		}
		return fmt.Errorf("%w: %w", err, a.notAdopted())
	}
	return nil
}

// Adopt records that the cluster that now runs the log in directory dir has replaced its original. It returns the
// files that it has written.
func Adopt(ctx context.Context, store Store, dir string) (written []string, err error) {
	files, err := store.List(ctx, dir+"/")
	files = slices.DeleteFunc(files, func(f File) bool { return !strings.HasPrefix(inLog(f), claimPrefix) })
	for _, f := range append(files, File{Name: dir + "/" + adoptedFile}) { // overwrite claims, because the store may forbid deletes
		err = errors.Join(err, store.Put(ctx, f.Name, strings.NewReader("adopted "+uuid.NewString()+"\n"), false))
		written = append(written, store.String(f.Name))
	}
	return written, err
}

// AdoptPlace is Adopt for the path or URL of a log's directory.
func AdoptPlace(ctx context.Context, place string) ([]string, error) {
	s, err := SurveyPlace(ctx, place)
	if err != nil {
		return nil, err
	}
	if s.Named == nil || s.Named.ByHand {
		return nil, &SeveralError{place, "it is not the archive directory of one log", s.Logs}
	}
	return Adopt(ctx, s.store, s.Named.archived.dir)
}
