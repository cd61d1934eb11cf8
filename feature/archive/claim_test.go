package archive_test

import (
	"errors"
	"testing"

	"cairn/feature/archive"
	"cairn/feature/archive/archivetest"
)

// An adoption admits a waiting copy even if the original renews its claim before the copy retries. It does not admit
// copies that start after that renewal.
func TestAdopt_SurvivesRenewal(t *testing.T) {
	store, log := newRemote(t), archivetest.New(t)
	log.Add(3, 1, "a")
	original := newArchiver(log, store)
	must(t, original.Probe(t.Context()))
	must(t, original.StoreClaim(t.Context(), archive.Claim{Serial: 1}))
	for i := range 2 {
		clone := newArchiver(log, store)
		clone.CheckCopy = func(archive.Claim) error { return errors.New("the claim is newer") }
		for range 2 {
			if err := clone.Probe(t.Context()); !errors.Is(err, archive.ErrNotAdopted) {
				t.Fatalf("clone %d: got %v, want ErrNotAdopted", i, err)
			}
		}
		archivetest.Adopt(t, store, archivetest.ID)
		must(t, original.StoreClaim(t.Context(), archive.Claim{Serial: int64(2 + i)}))
		must(t, clone.Probe(t.Context()))
	}
}
