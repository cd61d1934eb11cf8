package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestDailyTable(t *testing.T) {
	small := &dailyStore{binary: "old", orders: 500, costs: []cost{{bytesWritten: 2e6, cpuTime: 2e6}}}
	large := &dailyStore{binary: "old", orders: 5000, costs: []cost{{bytesWritten: 5e6, cpuTime: 3e6}, {}}}
	got := dailyTable([]*dailyStore{small, large})
	for _, want := range []string{
		"| old, 500 orders | 5,000 orders | ratio |", "streams, written | 2.00 MB | 5.00 MB | 2.5 |", "streams, read | 0.00 MB | 0.00 MB | – |",
		"streams, CPU time | 2.00 ms | 3.00 ms | 1.5 |", "one deletion, read | – | – | – |",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the table lacks %q:\n%s", want, got)
		}
	}
}

// A file counts once for each upload.
func TestUploadCounter(t *testing.T) {
	u := uploadCounter{dir: t.TempDir(), modified: map[string]time.Time{}}
	for i, name := range []string{"a", "a", "b.tmp"} {
		path := filepath.Join(u.dir, name)
		if err := os.WriteFile(path, make([]byte, 10), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Unix(int64(1000*(i+1)), 0)); err != nil {
			t.Fatal(err)
		}
		u.scan()
	}
	if u.bytes != 20 {
		t.Errorf("uploaded bytes = %d, want 20", u.bytes)
	}
}
