package eventlog

import (
	"errors"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// A small block has too few events to compress well by itself, so the blocks of a file share a dictionary,
// made of samples from across the segment.
//
// Samples can include payload bytes. Each time a file is written, the samples are therefore taken after erasures are
// applied, so a dictionary never retains bytes that were erased from its segment. The in-memory copy lives only as long
// as the open file.
const (
	maxDictionary   = 16 << 10
	dictionaryPiece = 1 << 10
	dictionaryShare = 16 // a dictionary is at most 1/dictionaryShare of the segment size
)

// dictionary decompresses the blocks of one packed file. It is safe for concurrent use.
type dictionary struct {
	content  []byte    // immutable; empty if the blocks use no dictionary
	decoders sync.Pool // *zstd.Decoder values configured with this dictionary
}

// noDictionary decompresses the blocks of files that have no dictionary.
var noDictionary dictionary

// decodeRoom is the spare capacity that the decompressor may write to past the end of a block. It cuts decompression
// time by a third.
const decodeRoom = 64

// decompress decompresses packed into buf's memory and checks that the result has the given size.
func (d *dictionary) decompress(c codec, buf, packed []byte, size int64) (block []byte, err error) {
	block = slices.Grow(buf[:0], int(size)+decodeRoom)
	if c == codecLZ4 {
		var n int
		n, err = lz4.UncompressBlockWithDict(packed, block[:size+decodeRoom], d.content)
		block = block[:max(n, 0)]
	} else {
		block, err = d.decompressZstd(block, packed)
	}
	if err == nil && int64(len(block)) != size {
		err = errors.New("a block has the wrong size")
	}
	return block, err
}

func (d *dictionary) decompressZstd(buf, packed []byte) (block []byte, err error) {
	decoder, _ := d.decoders.Get().(*zstd.Decoder)
	if decoder == nil { // a non-streaming decoder starts no goroutine and needs no Close
		options := []zstd.DOption{zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true)}
		if len(d.content) > 0 {
			options = append(options, zstd.WithDecoderDictRaw(0, d.content))
		}
		if decoder, err = zstd.NewReader(nil, options...); err != nil {
			return nil, err
		}
	}
	defer d.decoders.Put(decoder)
	return decoder.DecodeAll(packed, buf)
}

// loadDictionary returns the file's compression dictionary, reading it on first use.
func (p *packedFile) loadDictionary() (*dictionary, error) {
	if p.codec < codecSmall {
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

// sampleDictionary builds a dictionary from the segment with the erased payloads zeroed. earlier is the content of the
// file's current dictionary, or nil. Samples that fall in corrupt blocks are copied from earlier, so that corruption
// does not block an erasure elsewhere in the file.
func (p *packer) sampleDictionary(earlier []byte) (*dictionary, error) {
	frameBytes := p.end - segmentHeaderSize
	size := min(frameBytes/dictionaryShare, maxDictionary)
	pieces := max(size/dictionaryPiece, 1)
	content := make([]byte, size/pieces*pieces)
	index := int64(0)
	for piece := range slices.Chunk(content, int(size/pieces)) {
		// Sample the middle of each interval. The trial blocks of packer.try start at interval boundaries, and would
		// compress misleadingly well if the dictionary contained them.
		at := segmentHeaderSize + (2*index+1)*frameBytes/(2*pieces)
		err := p.read(piece, at)
		_, blockCorrupt := errors.AsType[*lostBlock](err)
		nothingErased := len(p.holesIn(at, at+int64(len(piece)))) == 0
		if blockCorrupt && nothingErased && len(earlier) == len(content) {
			copy(piece, earlier[index*int64(len(piece)):])
		} else if err != nil {
			return nil, err
		}
		index++
	}
	return &dictionary{content: content}, nil
}
