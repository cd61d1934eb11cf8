package integrity

import (
	"fmt"
	"testing"

	"golang.org/x/mod/sumdb/note"
)

// Witnesses are external services that cosign tree heads. All are contacted, including those that do not count towards the
// quorum.
func TestNewWitnesses_Quorum(t *testing.T) {
	policy := ""
	for _, name := range []string{"one", "two", "three"} {
		_, public, err := note.GenerateKey(nil, "witness.example/"+name)
		if err != nil {
			t.Fatal(err)
		}
		policy += fmt.Sprintf("witness %s %s https://%s.example/w # its comment\n", name, public, name)
	}
	for _, quorum := range []string{"quorum none", "quorum two", "group some any one two\nquorum some", "group some all one two\nquorum some\n"} {
		if w, err := newWitnesses(nil, policy+quorum); err != nil || len(w.all) != 3 {
			t.Errorf("%s: %d witnesses are asked, %v", quorum, len(w.all), err)
		}
	}
	if _, err := newWitnesses(nil, policy+"quorum four"); err == nil {
		t.Error("a quorum that does not exist is accepted")
	}
}
