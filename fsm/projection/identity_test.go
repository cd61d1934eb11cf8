package projection

import (
	"fmt"
	"hash/fnv"
	"testing"
)

// Clients carry these values from one node to another, and the nodes may be built with different versions of Go. Go 1.26 escapes
// U+1FAE9, an emoji of Unicode 16, whereas later versions print it.
const laterEmoji = "\U0001fae9"

func TestCatalog_RulesIDIgnoresLaterUnicode(t *testing.T) {
	digest := fnv.New64a()
	digest.Write([]byte(`"Café\U0001fae9"2`))
	want := fmt.Sprintf("0-%x", digest.Sum64())

	live := &Generation{Name: "moods", Schemas: map[string]uint32{"Café" + laterEmoji: 2}}
	if got := new(Catalog).RulesID(live); got != want {
		t.Errorf("the ID of the rules is %s, want %s", got, want)
	}
}

func TestScan_IdentityIgnoresLaterUnicode(t *testing.T) {
	index := &Index{fields: []indexField{{name: "café" + laterEmoji, collation: asNoCase}, {name: "total"}}}
	scan := Scan{Index: index, Equal: []byte("\x03Rome")}
	const want = `[{"café\U0001fae9" "nocase"} {"total" ""}]Rome`
	if got := scan.Identity(); string(got) != want {
		t.Errorf("the identity of the scan is %s, want %s", got, want)
	}
}
