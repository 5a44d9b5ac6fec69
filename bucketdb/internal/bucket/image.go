package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"runtime"
	"slices"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// imageEndGuess is how many of an image's last bytes are asked for at first. They list 1.8 GiB of pages.
	imageEndGuess = 64 << 10
	// An image is downloaded on imageConnections connections, in ranges of at least minBlocksPerRange blocks.
	imageConnections, minBlocksPerRange = 8, 4
)

// ErrOtherImageFormat means that an image is of another release, and so is neither used nor damaged.
var ErrOtherImageFormat = errors.New("the image has another format")

// Image is an image in the bucket, whose batch is in the log. Nothing proves that its pages follow from that log.
type Image struct {
	*bucketformat.Image
	Path objectstore.Path
	// After is the batch after which the image was made, or its tombstone.
	After *batchlog.Batch
}

// Images returns the images in an ascending list of snapshots.
func Images(snapshots []Snapshot) []Snapshot {
	return slices.DeleteFunc(slices.Clone(snapshots), func(s Snapshot) bool { return s.Kind != SnapshotImage })
}

// OpenImage reads the description of a listed image, and compares it with its batch. It returns ErrOtherImageFormat, a damage
// error, or an error of the store.
func (b *Bucket) OpenImage(ctx context.Context, s Snapshot) (*Image, error) {
	m := &Image{Path: s.Path()}
	var requests errgroup.Group
	requests.Go(func() (err error) {
		m.After, err = b.Log.GetRequired(ctx, s.Number)
		return err
	})
	described, err := b.readImageEnd(ctx, s)
	errBatch := requests.Wait()
	if errors.Is(err, damage.Err) && b.hasOtherMagic(ctx, s) {
		return nil, ErrOtherImageFormat
	}
	if err := errors.Join(err, errBatch); err != nil {
		return nil, err
	}
	m.Image = described
	if m.Identity != b.Identity || m.Number != s.Number || m.Batch != m.After.Sum {
		return nil, damage.ObjectErrorf("%q in %s was made from another batch than %q", m.Path, b.Store, batchlog.Path(s.Number))
	}
	return m, nil
}

func (b *Bucket) readRange(ctx context.Context, path objectstore.Path, from, to int64) ([]byte, error) {
	var data bytes.Buffer
	err := b.download(ctx, path, &objectstore.GetOptions{Range: objectstore.Bounded(max(0, from), max(1, to))}, &data)
	return data.Bytes(), err
}

func (b *Bucket) readImageEnd(ctx context.Context, s Snapshot) (*bucketformat.Image, error) {
	last, err := b.readRange(ctx, s.Path(), s.Size-imageEndGuess, s.Size)
	if size, _ := bucketformat.ImageEndSize(last, s.Size); err == nil && size > int64(len(last)) {
		last, err = b.readRange(ctx, s.Path(), s.Size-size, s.Size)
	}
	if err != nil {
		return nil, err
	}
	m, err := bucketformat.DecodeImage(last, s.Size)
	return m, b.decodeError(s.Path(), err)
}

// hasOtherMagic reports whether an image begins with another version of its magic. Releases 0.2 and 0.3 wrote such images.
func (b *Bucket) hasOtherMagic(ctx context.Context, s Snapshot) bool {
	const magic = bucketformat.ImageMagic
	first, err := b.readRange(ctx, s.Path(), 0, int64(len(magic)))
	return err == nil && bytes.HasPrefix(first, []byte(magic[:3])) && string(first) != magic
}

// DownloadImage calls write, concurrently, with the verified pages of each block and their offset. write may overwrite them.
func (b *Bucket) DownloadImage(ctx context.Context, m *Image, write func(pages []byte, offset int64) error) error {
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(2*bucketformat.ImageBlockSize))
	if err != nil {
		return err
	}
	defer decoder.Close()
	requests, ctx := errgroup.WithContext(ctx)
	perRange := max(minBlocksPerRange, (len(m.Blocks)+imageConnections-1)/imageConnections)
	for first := 0; first < len(m.Blocks); first += perRange {
		requests.Go(func() error {
			return b.downloadBlocks(ctx, m, first, min(first+perRange, len(m.Blocks)), decoder, write)
		})
	}
	return requests.Wait()
}

func (b *Bucket) downloadBlocks(ctx context.Context, m *Image, first, end int, decoder *zstd.Decoder, write func([]byte, int64) error) error {
	last := m.Blocks[end-1]
	result, err := b.Store.Get(ctx, m.Path, &objectstore.GetOptions{Range: objectstore.Bounded(m.Blocks[first].Offset, last.Offset+last.Size)})
	if err != nil {
		return err
	}
	defer result.Body.Close()
	var frame, pages []byte
	for i := first; i < end; i++ {
		frame = slices.Grow(frame[:0], int(m.Blocks[i].Size))[:m.Blocks[i].Size]
		if _, err := io.ReadFull(result.Body, frame); err != nil {
			return b.readError(m.Path, err)
		}
		offset := int64(i) * bucketformat.ImageBlockSize
		if digest.Of(frame) != m.Blocks[i].Sum {
			return damage.ObjectErrorf("%q in %s: block %d does not match its checksum", m.Path, b.Store, i)
		}
		pages, err = decoder.DecodeAll(frame, pages[:0])
		if err != nil || int64(len(pages)) != min(bucketformat.ImageBlockSize, m.Size-offset) {
			return damage.ObjectErrorf("%q in %s: block %d is malformed", m.Path, b.Store, i)
		}
		if err := write(pages, offset); err != nil {
			return err
		}
	}
	return nil
}

// EncodeImage makes the image of tables that are in the state after a batch. They have size bytes, which read returns, and it
// may be called concurrently. EncodeImage uploads nothing. The caller closes the result.
func (b *Bucket) EncodeImage(ctx context.Context, after *batchlog.Batch, dir string, size int64, read func(pages []byte, offset int64) error) (_ *EncodedSnapshot, err error) {
	workers := min(runtime.GOMAXPROCS(0), 4)
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(workers),
		zstd.WithWindowSize(bucketformat.ImageBlockSize))
	if err != nil {
		return nil, err
	}
	e := &EncodedSnapshot{Kind: SnapshotImage, Number: after.Number, object: spool.In(dir)}
	defer func() {
		if err != nil {
			e.Close()
		}
	}()
	m := &bucketformat.Image{Identity: b.Identity, Number: after.Number, Batch: after.Sum, Size: size}
	_, err = e.object.Write([]byte(bucketformat.ImageMagic))
	blocks := make([]imageBlock, workers)
	for offset := int64(0); offset < size && err == nil; {
		var group errgroup.Group
		count := 0
		for ; count < workers && offset < size; count, offset = count+1, offset+bucketformat.ImageBlockSize {
			block, at := &blocks[count], offset
			group.Go(func() error { return block.encode(encoder, at, min(bucketformat.ImageBlockSize, size-at), read) })
		}
		err = errors.Join(group.Wait(), ctx.Err())
		for i := 0; i < count && err == nil; i++ {
			m.Blocks = append(m.Blocks, bucketformat.ImageBlock{Size: int64(len(blocks[i].frame)), Sum: blocks[i].sum})
			_, err = e.object.Write(blocks[i].frame)
		}
	}
	if err == nil {
		_, err = e.object.Write(m.EncodeEnd())
	}
	e.Size = e.object.Size()
	return e, err
}

// imageBlock is the memory in which one block after the other is encoded.
type imageBlock struct {
	pages, frame []byte
	sum          digest.Digest
}

func (k *imageBlock) encode(encoder *zstd.Encoder, offset, size int64, read func([]byte, int64) error) error {
	k.pages = slices.Grow(k.pages[:0], int(size))[:size]
	if err := read(k.pages, offset); err != nil {
		return err
	}
	k.frame = encoder.EncodeAll(k.pages, k.frame[:0])
	k.sum = digest.Of(k.frame)
	return nil
}
