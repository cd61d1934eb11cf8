package nemesis

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cairn/jepsen-lite/lab"
	eventlog "cairn/log"
)

// corrupt damages five segments of a node, and then its state. Each time the node must start and repair itself. All
// this happens when the fault is healed.
func (w *World) corrupt(ctx context.Context) (*fault, error) {
	nodes, who := w.some(ctx, upToLeader)
	if len(nodes) == 0 || len(withDictionary(nodes[0])) < 5 {
		return nil, nil
	}
	n := nodes[0]
	return &fault{
		what: "bits flip on the disk of " + n.Name() + " (" + who + ")", nodes: []*lab.Node{n}, lasts: time.Millisecond, last: true,
		heal: func(ctx context.Context) (map[string]int64, error) {
			err := errors.Join(w.noRepairs(), n.Kill())
			segments := withDictionary(n)
			effects := map[string]int64{}
			w.rng.Shuffle(len(segments), func(i, j int) { segments[i], segments[j] = segments[j], segments[i] })
			singleBit := byte(1) << w.rng.IntN(8)
			for i, part := range []struct {
				name     string
				from, to int // negative offsets count from the end
				mask     byte
			}{
				{"headers", 0, 64, singleBit}, {"dictionaries", 64, 1024, singleBit}, {"trailers", -112, 0, singleBit}, {"blocks", 17 << 10, 18 << 10, singleBit},
				{"uncorrectable dictionaries", 64, 1024, 0xff},
			}[:min(5, len(segments))] {
				err = errors.Join(err, flip(segments[i], part.from+w.rng.IntN(part.to-part.from), part.mask))
				effects[part.name]++
			}
			if err := errors.Join(err, w.repairs(ctx, n), n.Kill()); err != nil {
				return nil, err
			}
			for _, path := range filesOf(n, "state/MANIFEST-*") {
				err = errors.Join(err, flip(path, w.rng.IntN(4), singleBit))
				effects["state manifests"]++
			}
			return effects, errors.Join(err, w.repairs(ctx, n))
		},
	}, nil
}

// repairs starts a node, and waits until it is ready and its compressed segments are intact.
func (w *World) repairs(ctx context.Context, n *lab.Node) error {
	defer func() { w.repaired[n.Number()] = startupRepairs(n) }()
	if err := errors.Join(n.Start(), w.ready(ctx, time.Minute, n)); err != nil {
		return err
	}
	return w.await(ctx, 2*time.Minute, func() error {
		for _, path := range withDictionary(n) {
			if _, err := eventlog.VerifySegment(eventlog.Disk, path); err != nil {
				return err
			}
		}
		return nil
	})
}

// noRepairs returns a *Find if a node has repaired data that no fault had corrupted, which would hide a durability bug.
func (w *World) noRepairs() error {
	for _, n := range w.Lab.Nodes() {
		if startupRepairs(n) > w.repaired[n.Number()] {
			return found("%s found corrupt data at startup: see %s", n.Name(), n.LogFile())
		}
	}
	return nil
}

func startupRepairs(n *lab.Node) int {
	b, _ := os.ReadFile(n.LogFile()) // the file is missing before the first start
	return bytes.Count(b, []byte("repaired corrupt data")) + bytes.Count(b, []byte("moving corrupt data"))
}

func filesOf(n *lab.Node, pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(n.Command().Data, "logs/main/gen-*", pattern)) // the pattern is valid
	return paths
}

// withDictionary returns the segments whose header names a codec that has a dictionary.
func withDictionary(n *lab.Node) []string {
	// See the header layout in log/packed.go.
	const (
		headerSize           = 64
		codecOffset          = 12
		firstDictionaryCodec = 2
	)
	return slices.DeleteFunc(filesOf(n, "log/*.seg"), func(path string) bool {
		b, err := os.ReadFile(path)
		return err != nil || len(b) < headerSize || b[codecOffset] < firstDictionaryCodec
	})
}

// flip inverts bits of one byte. The offset wraps around at the ends of the file.
func flip(path string, offset int, mask byte) error {
	b, err := os.ReadFile(path)
	if err != nil || len(b) == 0 {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	offset = (offset + len(b)) % len(b)
	_, err = f.WriteAt([]byte{b[offset] ^ mask}, int64(offset))
	return errors.Join(err, f.Sync(), f.Close())
}
