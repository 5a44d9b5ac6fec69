//go:build unix

package seal

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/chacha20poly1305"
)

// cpuTime returns the CPU time used by the process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkCiphers compares the CPU time of candidate ciphers for blocks and pages,
// interleaving them so that background load affects each equally. The baseline is
// SHA-256, which every chunk also goes through.
func BenchmarkCiphers(b *testing.B) {
	key := make([]byte, KeySize)
	xaes := newCipher(key, nil)
	xchacha, err := chacha20poly1305.NewX(key)
	if err != nil {
		b.Fatal(err)
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	for _, size := range []int{4 << 10, 64 << 10} {
		p := make([]byte, size, size+TagSize)
		ways := []struct {
			name string
			run  func()
		}{
			{"XAES-256-GCM", func() { xaes.New().Seal(p[:0], p, 0, nil) }},
			{"XChaCha20-Poly1305", func() {
				var nonce [nonceSize]byte
				_, _ = rand.Read(nonce[:])
				xchacha.Seal(p[:0], nonce[:], p, nil)
			}},
			{"AES-256-CTR", func() { xaes.New().Decrypt(p, p, 0) }},
			{"SHA-256", func() { sha256.Sum256(p) }},
			{"CRC32C", func() { crc32.Checksum(p, table) }},
		}
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			spent := make([]time.Duration, len(ways))
			for b.Loop() {
				for i, way := range ways {
					begin := cpuTime()
					for range 16 << 20 / size {
						way.run()
					}
					spent[i] += cpuTime() - begin
				}
			}
			for i, way := range ways {
				b.ReportMetric(float64(b.N)*16*1.048576/spent[i].Seconds(), way.name+"-MB/cpu-s")
			}
		})
	}
}
