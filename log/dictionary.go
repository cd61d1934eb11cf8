package eventlog

import (
	"errors"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// A small block has too few events to learn from them what they have in common. So the blocks of a file refer to
// a dictionary: some pieces from all over its segment, side by side.
//
// The pieces may be parts of payloads. Whenever a file is written, they are taken from the segment as it will be then. So a
// dictionary never has a byte that is gone from its segment. In memory it belongs to its open file.
const (
	maxDictionary   = 16 << 10
	dictionaryPiece = 1 << 10
	dictionaryShare = 16 // of a small segment it has at most one byte in so many
)

// dictionary decompresses the blocks of one file. Any goroutine may use it.
type dictionary struct {
	content  []byte    // never changed; empty = the blocks refer to nothing
	decoders sync.Pool // of *zstd.Decoder that know the content
}

// noDictionary decompresses the blocks of all files that have none.
var noDictionary dictionary

// decodeRoom is how many bytes behind a block the decompressor may write. With them it takes two thirds of the time.
const decodeRoom = 16

// decompress returns a block, which must have the given size. It reuses the memory of buf.
func (d *dictionary) decompress(buf, packed []byte, size int64) (block []byte, err error) {
	decoder, _ := d.decoders.Get().(*zstd.Decoder)
	if decoder == nil { // without a stream it starts no goroutine, and needs no Close
		options := []zstd.DOption{zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true)}
		if len(d.content) > 0 {
			options = append(options, zstd.WithDecoderDictRaw(0, d.content))
		}
		if decoder, err = zstd.NewReader(nil, options...); err != nil {
			return nil, err
		}
	}
	block, err = decoder.DecodeAll(packed, slices.Grow(buf[:0], int(size)+decodeRoom))
	d.decoders.Put(decoder)
	if err == nil && int64(len(block)) != size {
		err = errors.New("a block has the wrong size")
	}
	return block, err
}

// loadDictionary returns the dictionary of a file, which is read when the first block is.
func (p *packedFile) loadDictionary() (*dictionary, error) {
	if p.codec != codecSmall {
		return &noDictionary, nil
	}
	if d := p.dictionary.Load(); d != nil {
		return d, nil
	}
	var r run
	if err := p.readRun(&r, 0, 1); err != nil {
		return nil, err
	}
	content, err := p.intactPart(&r, 0)
	if err != nil {
		return nil, err
	}
	p.dictionary.CompareAndSwap(nil, &dictionary{content: content})
	return p.dictionary.Load(), nil
}

// sampleDictionary returns the dictionary for the segment as it will be, without the payloads that are left out. earlier is
// the content of its present one, or nil. It stands in for pieces in damaged blocks, so that these don't hold up an erasure elsewhere.
func (p *packer) sampleDictionary(earlier []byte) (*dictionary, error) {
	frames := p.end - segmentHeaderSize
	size := min(frames/dictionaryShare, maxDictionary)
	pieces := max(size/dictionaryPiece, 1)
	content := make([]byte, size/pieces*pieces)
	n := int64(0)
	for piece := range slices.Chunk(content, int(size/pieces)) {
		// From the middle of its share: trial blocks begin where the shares do, and must not find themselves here.
		at := segmentHeaderSize + (2*n+1)*frames/(2*pieces)
		err := p.read(piece, at)
		_, lost := errors.AsType[*lostBlock](err)
		if untouched := len(p.holesIn(at, at+int64(len(piece)))) == 0; lost && untouched && len(earlier) == len(content) {
			copy(piece, earlier[n*int64(len(piece)):])
		} else if err != nil {
			return nil, err
		}
		n++
	}
	return &dictionary{content: content}, nil
}
