// Package packcache keeps the chunks of a bucket's packs on a local disk, for all processes of a machine.
//
// A directory has one sparse file for each pack, with each chunk's stored bytes at the pack's own offset. It needs no index
// and no lock: a hole or a torn write fails the chunk's digest, and the chunk is then downloaded. Whole files are evicted,
// those that were used longest ago first.
//
// The cache only saves requests. So no method reports a failure of the disk, except those that remove purged content.
package packcache

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/base/system"
)

const (
	// displacedSuffix ends the name of an embedded pack's file, after another batch has taken that pack's number.
	displacedSuffix = ".old"
	// renewInterval is how often a read renews the time of its file.
	renewInterval = time.Minute
)

// Options configure a [Dir]. With the zero value it only reads.
type Options struct {
	// Limit is how many bytes of the disk the files may take.
	Limit int64
	// MostStored, if positive, is the number of bytes after which this Dir stores no more. A job that reads more than the cache
	// holds would otherwise write all of that to the disk, only to evict it.
	MostStored int64
	// Cipher, if not nil, encrypts the files in counter mode. A chunk's digest authenticates it.
	Cipher cipher.Block
	// IsCurrent, if not nil, is false while the caller may not know of a purge. Nothing is stored then.
	IsCurrent func() bool
}

// Dir is a directory of cached packs, which need not exist. It may be used concurrently. A nil *Dir has and stores nothing.
type Dir struct {
	path string
	Options

	stored    atomic.Int64 // bytes that this Dir has stored
	untilTrim atomic.Int64 // bytes that it may store before it looks at the size of all files
	trimming  sync.Mutex
}

// New returns the cache in a directory. It does not touch the disk.
func New(path string, o Options) *Dir {
	d := &Dir{path: path, Options: o}
	d.untilTrim.Store(rand.Int64N(o.Limit/trimsPerLimit + 1)) // so that many short processes trim as often as one long one
	return d
}

func (d *Dir) pathOf(pack bucketformat.PackName) string {
	return filepath.Join(d.path, hex.EncodeToString(pack[:]))
}

// Has guesses, at little cost, whether Read will find a chunk.
func (d *Dir) Has(c *bucketformat.Chunk) bool {
	if d == nil {
		return false
	}
	f, err := system.Open(d.pathOf(c.Pack))
	if err != nil {
		return false
	}
	defer f.Close()
	renew(f)
	var end, hole [32]byte
	size := min(c.StoredSize, int64(len(end)))
	_, err = f.ReadAt(end[:size], c.Offset+c.StoredSize-size)
	return err == nil && end != hole
}

// Read fills stored with what may be a chunk's stored bytes, and returns the result of verify. It is false if there are none.
func (d *Dir) Read(c *bucketformat.Chunk, stored []byte, verify func() bool) bool {
	if d == nil {
		return false
	}
	path := d.pathOf(c.Pack)
	return d.readFile(path, c, stored) && verify() || c.Pack.IsEmbedded() && d.readFile(path+displacedSuffix, c, stored) && verify()
}

func (d *Dir) readFile(path string, c *bucketformat.Chunk, stored []byte) bool {
	f, err := system.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	if _, err := f.ReadAt(stored, c.Offset); err != nil {
		return false
	}
	renew(f)
	d.crypt(c, stored, c.Offset)
	return true
}

// renew marks a file as recently used.
func renew(f *os.File) {
	now := time.Now() //nolint:forbidigo // compared with the times of files
	if info, err := f.Stat(); err == nil && now.Sub(info.ModTime()) > renewInterval {
		_ = os.Chtimes(f.Name(), now, now)
	}
}

// crypt encrypts or decrypts, in place, bytes of chunk c that lie at an offset of its pack.
//
// A pack never changes, so one key stream serves all of it. But a bucket that goes back uses the names of embedded packs
// again, so each of their chunks has its own.
func (d *Dir) crypt(c *bucketformat.Chunk, p []byte, offset int64) {
	if d.Cipher == nil {
		return
	}
	source := bytes.Clone(c.Pack[:])
	if c.Pack.IsEmbedded() {
		source = binary.AppendVarint(binary.AppendVarint(append(source, c.Digest[:]...), c.Offset), c.StoredSize)
	}
	sum, order := sha256.Sum256(source), binary.BigEndian
	low, carry := bits.Add64(order.Uint64(sum[8:]), uint64(offset/aes.BlockSize), 0)
	stream := cipher.NewCTR(d.Cipher, order.AppendUint64(order.AppendUint64(nil, order.Uint64(sum[:])+carry), low))
	skipped := make([]byte, offset%aes.BlockSize)
	stream.XORKeyStream(skipped, skipped)
	stream.XORKeyStream(p, p)
}
