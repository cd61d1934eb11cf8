// Package damage implements the storage fault model: what a failing disk or file system can do to one file. The nemesis,
// the simulation and the repair tests share it.
package damage

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
)

// Kind is a way to damage a file.
type Kind string

// The kinds of damage.
const (
	Bit      Kind = "a flipped bit"
	Bits     Kind = "many flipped bits"
	Sectors  Kind = "zeroed sectors"
	Truncate Kind = "a truncation"
	Delete   Kind = "a deletion"
	Rollback Kind = "a rollback"
)

// Kinds returns all kinds.
func Kinds() []Kind { return []Kind{Bit, Bits, Sectors, Truncate, Delete, Rollback} }

// Draw returns a random kind.
func Draw(rng *rand.Rand) Kind { return Kinds()[rng.IntN(len(Kinds()))] }

const sector = 512

// Apply returns the damaged contents of a file, or nil if it is deleted. earlier is what a rollback restores. Damage hits
// the bytes in use, and in half of the cases their end, where it looks most like a torn write.
func (k Kind) Apply(file, earlier []byte, rng *rand.Rand) []byte {
	b := append([]byte{}, file...)
	used := len(bytes.TrimRight(file, "\x00"))
	span := []int{used, min(used, sector)}[rng.IntN(2)]
	offset := func() int {
		at := used - 1 - rng.IntN(span)
		return used - len(bytes.TrimLeft(file[at:used], "\x00")) // skip padding
	}
	switch {
	case k == Delete:
		return nil
	case k == Rollback:
		return append([]byte{}, earlier...)
	case used == 0:
	case k == Truncate:
		return b[:offset()]
	case k == Sectors:
		at := offset() / sector * sector
		clear(b[at:min(len(b), at+sector<<rng.IntN(4))])
	case k == Bit:
		b[offset()] ^= 1 << rng.IntN(8)
	case k == Bits:
		for range 2 + rng.IntN(30) {
			b[offset()] ^= 1 << rng.IntN(8)
		}
	}
	return b
}

// File damages a file durably and in place, so that its hard links are damaged too.
func (k Kind) File(path string, earlier []byte, rng *rand.Rand) error {
	file, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	b := k.Apply(file, earlier, rng)
	if b == nil {
		return os.Remove(path)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for at := 0; at < len(b) && err == nil; at += sector {
		part := b[at:min(len(b), at+sector)]
		if !bytes.HasPrefix(file[min(at, len(file)):], part) {
			_, err = f.WriteAt(part, int64(at))
		}
	}
	if len(b) < len(file) {
		err = errors.Join(err, f.Truncate(int64(len(b))))
	}
	return errors.Join(err, f.Sync(), f.Close())
}
