package wire

import (
	"errors"
	"testing"
)

func TestCoded_UndecidedTakesPrecedence(t *testing.T) {
	for _, other := range []error{ErrNotLeader, ErrUnknownMember, ErrLastVoter, ErrSeveralServers, ErrNoQuorum, ErrNotPossible} {
		if got := Decoded(Coded(other)); !errors.Is(got, other) {
			t.Errorf("%q is not preserved", other)
		}
		for range 20 { // a random choice must not pass by chance
			if got := Decoded(Coded(errors.Join(other, ErrUndecided))); !errors.Is(got, ErrUndecided) {
				t.Fatalf("an unknown outcome that also wraps %q became a refusal", other)
			}
		}
	}
}
