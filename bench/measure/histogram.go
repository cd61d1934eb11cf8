package measure

import (
	"fmt"
	"math/bits"
	"time"
)

// Histogram counts durations in buckets that are 1.6 % wide, so that it holds any number of them
// in a few kilobytes. One goroutine at a time may use it.
type Histogram struct {
	Count uint64
	Max   time.Duration

	buckets [bucketOctaves * bucketsPerOctave]uint32
}

const (
	bucketBits       = 6
	bucketsPerOctave = 1 << bucketBits
	bucketOctaves    = 36 // up to 2^41 ns, 36 minutes
)

// bucketOf returns the bucket for a duration. Values below 64 ns have one bucket each, and each further power of two has 64.
func bucketOf(ns uint64) int {
	if ns < bucketsPerOctave {
		return int(ns)
	}
	octave := bits.Len64(ns) - bucketBits // 1 for 64..127
	i := octave*bucketsPerOctave + int(ns>>(octave-1)) - bucketsPerOctave
	return min(i, bucketOctaves*bucketsPerOctave-1)
}

func bucketMiddle(i int) time.Duration {
	if i < bucketsPerOctave {
		return time.Duration(i)
	}
	octave := i / bucketsPerOctave
	low := uint64(i%bucketsPerOctave+bucketsPerOctave) << (octave - 1)
	return time.Duration(low + 1<<(octave-1)/2)
}

// Add counts a duration.
func (h *Histogram) Add(d time.Duration) {
	h.buckets[bucketOf(uint64(max(d, 0)))]++
	h.Count++
	h.Max = max(h.Max, d)
}

// Merge adds the samples of other.
func (h *Histogram) Merge(other *Histogram) {
	for i, n := range other.buckets {
		h.buckets[i] += n
	}
	h.Count += other.Count
	h.Max = max(h.Max, other.Max)
}

// Quantile returns the duration that a fraction q of the samples do not exceed.
func (h *Histogram) Quantile(q float64) time.Duration {
	rank := uint64(q * float64(h.Count))
	seen := uint64(0)
	for i, n := range h.buckets {
		seen += uint64(n)
		if seen > rank {
			return min(bucketMiddle(i), h.Max)
		}
	}
	return h.Max
}

func (h *Histogram) String() string {
	return fmt.Sprintf("p50 %s, p99 %s, worst %s", Short(h.Quantile(0.5)), Short(h.Quantile(0.99)), Short(h.Max))
}
