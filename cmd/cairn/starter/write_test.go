package starter

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWrite_FailureLeavesNothing(t *testing.T) {
	parent := t.TempDir()
	files := Files{"a/b/first": nil, "a/b/first/impossible": nil}
	err := files.Write(filepath.Join(parent, "new", "bank"))
	if err == nil || !strings.Contains(err.Error(), "nothing was written") {
		t.Errorf("got the error %v, want one that says that nothing was written", err)
	}
	if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
		t.Errorf("the parent directory has %v (%v), want it to exist and be empty", left, err)
	}
}
