package events

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"cairn/client"
)

// A newer CLI must find the file of an erasure that an older one began. Go 1.26 escapes U+1FAE9, whereas later versions print it.
func TestResumeFileName_IgnoresLaterUnicode(t *testing.T) {
	digest := sha256.Sum256([]byte(`["log" "names" "José \U0001fae9" "request 17"]`))
	want := fmt.Sprintf("erasure-%x.json", digest[:16])

	request := client.ErasureRequest{Projection: "names", Row: "José \U0001fae9", Reason: "request 17"}
	if got := resumeFileName("log", &request); got != want {
		t.Errorf("the file's name is %s, want %s", got, want)
	}
}
