package eventlog

import (
	"bytes"
	"errors"
	"math/bits"

	"github.com/klauspost/compress/zstd"
)

// Large blocks take the least space, but a read of one event decompresses a whole block. So a segment gets the
// smallest blocks with which it takes less than a third more space than with large ones. Some blocks are tried to find out.
const (
	// Blocks of quickBlock bytes only refer to what was there before. Larger ones also have short codes for frequent
	// bytes, which helps with texts, and takes three times as long to decode.
	quickBlock = 1 << 10

	minLarge      = 32 << 10 // bytes in a large block
	maxLarge      = 1 << 13  // large blocks in one file; programs that know only those refuse more
	eventsInLarge = 16       // so many events can be compressed together, within the limits of a block
	eventsInSmall = 3

	triedBlocks    = 8  // large ones
	percentGrowing = 28 // what small blocks may add; the rest of a third is for the error of the estimate
)

// packing is one way to compress the blocks of a segment.
type packing struct {
	dictionary *dictionary
	encoder    *zstd.Encoder // without a stream it starts no goroutine, and needs no Close

	again []byte // buffer
}

func newPacking(block int64, d *dictionary) (*packing, error) {
	options := []zstd.EOption{
		zstd.WithEncoderConcurrency(1), zstd.WithSingleSegment(true), zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(int(blockFor(block + maxDictionary))), zstd.WithLowerEncoderMem(true),
	}
	if len(d.content) > 0 {
		options = append(options, zstd.WithEncoderDictRaw(0, d.content))
	}
	if block <= quickBlock { // the fastest level also finds more in such blocks than the default
		options = append(options, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithNoEntropyCompression(true))
	}
	e, err := zstd.NewWriter(nil, options...)
	return &packing{dictionary: d, encoder: e}, err
}

// compress appends a block to dst, and checks that it can be read again.
func (k *packing) compress(dst, plain []byte) (with []byte, err error) {
	with = k.encoder.EncodeAll(plain, dst)
	k.again, err = k.dictionary.decompress(k.again, with[len(dst):], int64(len(plain)))
	if err != nil || !bytes.Equal(k.again, plain) {
		return nil, errors.Join(errors.New("a block is not what it was after decompression"), err)
	}
	return with, nil
}

// blockFor returns the size of a block for at least so many bytes, within the limit.
func blockFor(bytes int64) int64 { return min(int64(1)<<bits.Len64(uint64(bytes-1)), maxBlock) }

// choose decides how the segment is packed. The error is errNotWorth if its file would probably be larger than most.
// If block is not 0, it is the only size that is tried.
func (p *packer) choose(c codec, block, most int64) error {
	event := p.end / p.events
	large := blockFor(max(eventsInLarge*event, p.end/maxLarge+1, minLarge))
	sizes := []int64{quickBlock}
	for size := blockFor(max(eventsInSmall*event, 2*quickBlock)); size < large; size *= 2 {
		sizes = append(sizes, size)
	}
	if block != 0 {
		large, sizes = block, nil
	}
	least, err := p.try(codecLarge, large, &noDictionary, large)
	if err == nil && least > most {
		err = errNotWorth
	}
	if err != nil || c == codecLarge {
		return err
	}
	d, err := p.sampleDictionary(nil)
	if err != nil {
		return err
	}
	for _, block := range append(sizes, large) {
		size, err := p.try(c, block, d, large)
		if err != nil || size <= min(least+least*percentGrowing/100, most-most/100) {
			return err
		}
	}
	return nil
}

// try makes the packer use a packing, and returns how large the file would probably be. For that it compresses parts
// of the segment, which have so many bytes each.
func (p *packer) try(c codec, block int64, d *dictionary, part int64) (size int64, err error) {
	if err := p.use(c, block, d); err != nil {
		return 0, err
	}
	frames := p.end - segmentHeaderSize
	parts := min((frames+part-1)/part, triedBlocks)
	var read, packed int64
	for n := range parts {
		first := p.blockAt(segmentHeaderSize + n*frames/parts)
		end := min(first+part/block, p.blocks())
		if err := p.compress(first, end); err != nil {
			return 0, err
		}
		read, packed = read+int64(len(p.plain)), packed+int64(len(p.packed))
	}
	rest := p.size - frames + int64(len(d.content)) + p.footer() - p.table
	return rest + int64(float64(packed)/float64(read)*float64(frames)), nil
}

// keep makes the packer pack the segment as its file is packed already. The blocks of that file can be used again,
// unless the dictionary has a payload that is left out.
func (p *packer) keep(old *packedFile) error {
	earlier, err := old.loadDictionary()
	d := earlier
	if err == nil && old.codec == codecSmall {
		d, err = p.sampleDictionary(earlier.content)
	}
	if err != nil {
		return err
	}
	if bytes.Equal(d.content, earlier.content) {
		p.old = old
	}
	return p.use(old.codec, old.block, d)
}

func (p *packer) use(c codec, block int64, d *dictionary) (err error) {
	p.codec, p.block = c, block
	p.packing, err = newPacking(block, d)
	return err
}
