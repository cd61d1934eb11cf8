package eventlog

import (
	"bytes"
	"errors"
	"math/bits"
	"slices"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Large blocks compress best, but a point read has to decompress a whole block. A segment therefore uses the smallest
// block size that takes less than a third more space than large blocks do. The sizes are estimated by compressing
// samples.
const (
	// Blocks of up to quickBlock bytes are compressed with back-references only. Larger blocks also use entropy coding,
	// which helps with text but takes three times as long to decode.
	quickBlock = 1 << 10
	// lz4Depth is the number of candidates that LZ4 compares for each match. Longer matches also decode faster.
	lz4Depth = 16

	minLarge      = 32 << 10 // minimum size of a large block in bytes
	maxLarge      = 1 << 13  // maximum number of large blocks per file; binaries that predate small blocks reject more
	eventsInLarge = 16       // target number of events per large block, subject to the block size limits
	eventsInSmall = 3

	triedBlocks    = 8  // number of large blocks sampled to estimate the compressed size
	percentGrowing = 28 // extra space allowed for small blocks; below 33 to allow for estimation error
)

// packing is a block compressor configured for one block size and dictionary.
type packing struct {
	codec      codec
	dictionary *dictionary
	lz4        *lz4.CompressorHC // replaces encoder for codecLZ4
	encoder    *zstd.Encoder     // non-streaming, so it starts no goroutine and needs no Close

	again []byte // buffer for the round-trip check in compress
}

func newPacking(c codec, block int64, d *dictionary) (*packing, error) {
	if c == codecLZ4 {
		return &packing{codec: c, dictionary: d, lz4: &lz4.CompressorHC{Level: lz4Depth}}, nil
	}
	options := []zstd.EOption{
		zstd.WithEncoderConcurrency(1), zstd.WithSingleSegment(true), zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(int(blockFor(block + maxDictionary))), zstd.WithLowerEncoderMem(true),
	}
	if len(d.content) > 0 {
		options = append(options, zstd.WithEncoderDictRaw(0, d.content))
	}
	if block <= quickBlock { // on blocks this small, the fastest level also compresses better than the default
		options = append(options, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithNoEntropyCompression(true))
	}
	e, err := zstd.NewWriter(nil, options...)
	return &packing{codec: c, dictionary: d, encoder: e}, err
}

// compress appends the compressed form of plain to dst and verifies that it decompresses to the same bytes.
func (k *packing) compress(dst, plain []byte) (extended []byte, err error) {
	if k.codec == codecLZ4 {
		extended = slices.Grow(dst, lz4.CompressBlockBound(len(plain)))
		n, err := k.lz4.CompressBlockWithDict(plain, extended[len(dst):cap(extended)], k.dictionary.content)
		if err != nil {
			return nil, err
		}
		extended = extended[:len(dst)+n]
	} else {
		extended = k.encoder.EncodeAll(plain, dst)
	}
	k.again, err = k.dictionary.decompress(k.codec, k.again, extended[len(dst):], int64(len(plain)))
	if err != nil || !bytes.Equal(k.again, plain) {
		return nil, errors.Join(errors.New("compressed block does not decompress to the original bytes"), err)
	}
	return extended, nil
}

// blockFor rounds bytes up to a power-of-two block size, capped at maxBlock.
func blockFor(bytes int64) int64 { return min(int64(1)<<bits.Len64(uint64(bytes-1)), maxBlock) }

// choose selects the block size and dictionary. It returns errNotWorth if the estimated file size exceeds maxSize. If
// block is not 0, only that block size is tried.
func (p *packer) choose(c codec, block, maxSize int64) error {
	eventSize := p.end / p.events
	largeBlock := blockFor(max(eventsInLarge*eventSize, p.end/maxLarge+1, minLarge))
	blockSizes := []int64{quickBlock}
	for size := blockFor(max(eventsInSmall*eventSize, 2*quickBlock)); size < largeBlock; size *= 2 {
		blockSizes = append(blockSizes, size)
	}

	if block != 0 {
		largeBlock = block
		blockSizes = nil
	}
	largeEstimate, err := p.try(codecLarge, largeBlock, &noDictionary, largeBlock)
	if err != nil {
		return err
	}
	if largeEstimate > maxSize {
		return errNotWorth
	}
	if c == codecLarge {
		return nil
	}

	d, err := p.sampleDictionary(nil)
	if err != nil {
		return err
	}
	allowed := min(largeEstimate+largeEstimate*percentGrowing/100, maxSize-maxSize/100)
	blockSizes = append(blockSizes, largeBlock)
	if c == codecLZ4 && blockSizes[0] <= quickBlock {
		size, err := p.try(c, blockSizes[0], d, largeBlock)
		if err != nil || size <= allowed || block != 0 {
			return err
		}
	}
	for _, block := range blockSizes {
		size, err := p.try(codecSmall, block, d, largeBlock)
		if err != nil || size <= allowed {
			return err
		}
	}
	return nil
}

// try configures the packer with the given settings and returns the estimated file size. It estimates by compressing up
// to triedBlocks samples of part bytes each.
func (p *packer) try(c codec, block int64, d *dictionary, part int64) (size int64, err error) {
	if err := p.use(c, block, d); err != nil {
		return 0, err
	}
	frameBytes := p.end - segmentHeaderSize
	samples := min((frameBytes+part-1)/part, triedBlocks)
	var read, packed int64
	for n := range samples {
		first := p.blockAt(segmentHeaderSize + n*frameBytes/samples)
		end := min(first+part/block, p.blocks())
		if err := p.compress(first, end); err != nil {
			return 0, err
		}
		read += int64(len(p.plain))
		packed += int64(len(p.packed))
	}
	overhead := p.size - frameBytes + int64(len(d.content)) + p.footer() - p.table
	return overhead + int64(float64(packed)/float64(read)*float64(frameBytes)), nil
}

// keep configures the packer with the codec and block size of the existing packed file. That file's blocks are reused,
// unless its dictionary contains bytes of an erased payload.
func (p *packer) keep(old *packedFile) error {
	earlier, err := old.loadDictionary()
	if err != nil {
		return err
	}

	d := earlier
	if old.codec >= codecSmall {
		d, err = p.sampleDictionary(earlier.content)
		if err != nil {
			return err
		}
	}
	if bytes.Equal(d.content, earlier.content) {
		p.old = old
	}
	return p.use(old.codec, old.block, d)
}

func (p *packer) use(c codec, block int64, d *dictionary) (err error) {
	p.codec = c
	p.block = block
	p.packing, err = newPacking(c, block, d)
	return err
}
