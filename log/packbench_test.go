package eventlog

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// writer generates event data that compresses about as well as real data.
type writer struct {
	random *rand.Rand
	words  []string
}

func newWriter() *writer {
	w := &writer{random: rand.New(rand.NewPCG(1, 2))}
	for range 20_000 {
		word := make([]byte, 2+w.random.IntN(4)+w.random.IntN(5))
		for i := range word {
			word[i] = "etaoinshrdluetaoinshretaoinetaocmfwypvbgk"[w.random.IntN(41)]
		}
		w.words = append(w.words, string(word))
	}
	return w
}

// text returns the given number of words, with a skewed distribution as in natural language.
func (w *writer) text(words int) string {
	all := make([]string, words)
	for i := range all {
		r := w.random.Float64()
		all[i] = w.words[int(r*r*r*r*r*r*float64(len(w.words)))]
	}
	return strings.Join(all, " ")
}

// kinds returns generators for several kinds of event data.
func (w *writer) kinds() map[string]func() string {
	return map[string]func() string{
		"reading": func() string {
			return fmt.Sprintf(`{"celsius":%.2f,"humidity":%d}`, 15+10*w.random.Float64(), 30+w.random.IntN(40))
		},
		"item": func() string {
			return fmt.Sprintf(`{"line":"%016x","sku":"%08d","name":"%s","quantity":%d,"price":{"amount":%d,"currency":"EUR"}}`,
				w.random.Uint64(), w.random.IntN(1e8), w.text(2), 1+w.random.IntN(5), 100+w.random.IntN(20_000))
		},
		"ids": func() string {
			id := func() string {
				return fmt.Sprintf("%08x-%04x-4%03x-8%03x-%012x", w.random.Uint32(), w.random.IntN(1<<16), w.random.IntN(1<<12), w.random.IntN(1<<12), w.random.Uint64()>>16)
			}
			return fmt.Sprintf(`{"order":"%s","customer":"%s","payment":"%s","shop":"%s","amount":%d}`, id(), id(), id(), id(), w.random.IntN(20_000))
		},
		"chat": func() string { return fmt.Sprintf(`{"role":"assistant","text":"%s"}`, w.text(350)) },
	}
}

// BenchmarkPacked reads the same events from segments that are uncompressed, compressed in large blocks, and compressed in small
// blocks. Scanning small blocks should reach at least 80% of the speed of large ones, and a single read should take about as long
// as without compression.
func BenchmarkPacked(b *testing.B) {
	for _, kind := range slices.Sorted(maps.Keys(newWriter().kinds())) {
		for _, form := range []string{"plain", "large", "small", "lz4"} {
			b.Run(kind+"/"+form, func(b *testing.B) {
				b.Chdir(b.TempDir())
				l := writtenLog(b, vfs.Default, newWriter().kinds()[kind], 32<<20, 2)
				defer closeTest(b, l)
				allowSmall(l, form == "small")
				allowLZ4(l, form == "lz4")
				sealed := l.Sealed(l.Last())
				for i := 0; i < len(sealed) && form != "plain"; i++ {
					if _, err := l.Pack(b.Context(), sealed[i].Name, nil); err != nil {
						b.Fatal(err)
					}
				}
				benchReads(b, l, sealed[len(sealed)-1].Last)
			})
		}
	}
}

// benchReads reads the events up to a position: all in order, and some at random.
func benchReads(b *testing.B, l *Log, end uint64) {
	const single = 2000
	random := rand.New(rand.NewPCG(1, 2))
	var scans, reads time.Duration
	for b.Loop() {
		begun := time.Now()
		s := l.Scan(1)
		for s.Next() && s.Event().Position < end {
		}
		s.Close()
		if s.Err() != nil {
			b.Fatal(s.Err())
		}
		scans, begun = scans+time.Since(begun), time.Now()
		for range single {
			if _, err := l.Read(1 + random.Uint64N(end)); err != nil {
				b.Fatal(err)
			}
		}
		reads += time.Since(begun)
	}
	stats, n := l.Stats(), float64(b.N)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(stats.Bytes-stats.Saved)/float64(stats.Bytes), "size")
	b.ReportMetric(n*float64(end)/scans.Seconds(), "events/s")
	b.ReportMetric(reads.Seconds()*1e6/n/single, "µs/read")
}
