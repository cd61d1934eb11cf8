package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestNotices(t *testing.T) {
	vendor := fstest.MapFS{
		"example.org/a/LICENSE":        {Data: []byte("licence of a")},
		"example.org/a/used/NOTICE":    {Data: []byte("notice of a package")},
		"example.org/a/used/legal.go":  {Data: []byte("unwanted")},
		"example.org/a/unused/LICENSE": {Data: []byte("unwanted")},
		"example.org/b/AUTHORS":        {},
	}
	modules := map[string][]string{"example.org/a@v1.0.0": {"example.org/a/used"}}
	text, err := notices(vendor, modules)
	for _, want := range []string{"example.org/a@v1.0.0: LICENSE\n\nlicence of a\n", "example.org/a@v1.0.0: used/NOTICE\n\nnotice of a package\n"} {
		if err != nil || !strings.Contains(string(text), want) || strings.Contains(string(text), "unwanted") {
			t.Errorf("the notices are %q (%v), want %q and no other files", text, err, want)
		}
	}

	modules["example.org/b@v1.0.0"] = []string{"example.org/b"}
	if _, err := notices(vendor, modules); err == nil {
		t.Error("a module without a licence was accepted")
	}
}
