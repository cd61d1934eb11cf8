package measure

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cairn/internal/testutil/sample"
)

// Quantiles are within a bucket's width of those of the sorted durations.
func TestHistogram(t *testing.T) {
	random := rand.New(rand.NewPCG(sample.Seed(t), 0))
	var halves [2]Histogram
	var all []time.Duration
	for i := range 20_000 {
		d := time.Duration(1) << random.IntN(34)
		d += time.Duration(random.Int64N(int64(d)))
		all = append(all, d)
		halves[i%2].Add(d)
	}
	slices.Sort(all)
	halves[0].Merge(&halves[1])
	for _, q := range []float64{0, 0.001, 0.5, 0.9, 0.99, 0.999, 1} {
		want := all[min(int(q*float64(len(all))), len(all)-1)]
		got := halves[0].Quantile(q)
		if off := float64(got-want) / float64(want); off < -0.016 || off > 0.016 {
			t.Errorf("quantile %g: got %s, want %s", q, got, want)
		}
	}
	for i := range bucketOctaves * bucketsPerOctave {
		if got := bucketOf(uint64(bucketMiddle(i))); got != i {
			t.Fatalf("the middle of bucket %d is in bucket %d", i, got)
		}
	}
	if halves[0].Max != all[len(all)-1] || halves[0].Count != 20_000 {
		t.Errorf("max %s, total %d", halves[0].Max, halves[0].Count)
	}
	var empty Histogram
	if empty.Quantile(0.5) != 0 {
		t.Error("a quantile of nothing")
	}
}
