package digest

import (
	"crypto/sha256"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

// checkBoth hashes x and y, of which the given beginnings are written separately.
func checkBoth(t *testing.T, x []byte, beginX int, y []byte, beginY int) {
	t.Helper()
	a, b := sha256.New(), sha256.New()
	a.Write(x[:beginX])
	b.Write(y[:beginY])
	WriteBoth(a, x[beginX:], b, y[beginY:])
	if Digest(a.Sum(nil)) != sha256.Sum256(x) || Digest(b.Sum(nil)) != sha256.Sum256(y) {
		t.Fatalf("wrong digests of %d bytes from %d on and %d from %d on", len(x), beginX, len(y), beginY)
	}
}

func TestWriteBothIsSHA256AtEveryAlignment(t *testing.T) {
	t.Log("interleaves:", Interleaves())
	x, y := noise.Bytes(1, 2000), noise.Bytes(2, 2000)
	for i := range 2 * sha256.BlockSize {
		for j := range 2 * sha256.BlockSize {
			checkBoth(t, x[j:1200+5*j], i, y[i:1100+7*i], j)
		}
	}
}

func FuzzWriteBoth(f *testing.F) {
	f.Add(uint64(1), uint32(0), uint32(0), uint8(0), uint8(0))
	f.Add(uint64(2), uint32(64<<10), uint32(64<<10), uint8(0), uint8(0))
	f.Add(uint64(3), uint32(200_001), uint32(150_000), uint8(63), uint8(1))
	f.Fuzz(func(t *testing.T, seed uint64, n, m uint32, i, j uint8) {
		const most = 256 << 10
		checkBoth(t, noise.Bytes(seed, int(n%most)+int(i)), int(i), noise.Bytes(^seed, int(m%most)+int(j)), int(j))
	})
}

func BenchmarkTwoHashes(b *testing.B) {
	data, one, two := noise.Bytes(1, 128<<10), sha256.New(), sha256.New()
	b.Run("in turn", func(b *testing.B) {
		b.SetBytes(2 * int64(len(data)))
		for b.Loop() {
			one.Write(data)
			two.Write(data)
		}
	})
	b.Run("WriteBoth", func(b *testing.B) {
		b.SetBytes(2 * int64(len(data)))
		for b.Loop() {
			WriteBoth(one, data, two, data)
		}
	})
}
