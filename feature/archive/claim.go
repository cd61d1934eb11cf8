package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
)

// claimPrefix and a server ID name the file that keeps copies of that server from modifying the original's archive. It
// contains a Claim until Adopt voids it.
const claimPrefix = "claim-"

// Claim identifies the data directory from which a server uses the archive. The server renews it regularly, and stores
// each Serial in that directory first. A copy of the directory therefore soon has a lower one than the archive.
type Claim struct {
	Serial int64  `json:"serial"`
	Host   string `json:"host"`
	Path   string `json:"path"`
	// Instance is datadir.Dir.Instance. It distinguishes clones that have the same host name and path.
	Instance string `json:"instance,omitzero"`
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
