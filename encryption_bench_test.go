//go:build unix

package stardust

import (
	"io"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/need"
	"github.com/stardustdb/stardust/internal/noise"
)

// processorTime returns the CPU time used by the process.
func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkEncryption uploads and reads 64 MiB of incompressible data, alternating
// between a plain and an encrypted file, and reports encrypted speed relative to plain
// in CPU time.
func BenchmarkEncryption(b *testing.B) {
	data := noise.Bytes(1, 64<<20)
	var upload, read []float64
	for b.Loop() {
		var spent [2][2]time.Duration
		for form := range 2 {
			options := &Options{Plugins: Plugins{Objects: &ObjectsPlugin{}}, MemoryBudget: 48 << 20}
			if form == 1 {
				options.Encryption = &Encryption{Identities: []string{testIdentity}}
			}
			path := filepath.Join(need.FastDir(b), "db")
			db, err := Open(path, options)
			if err != nil {
				b.Fatal(err)
			}
			begin := processorTime()
			published, err := store(db, data)
			if err != nil {
				b.Fatal(err)
			}
			spent[form][0] = processorTime() - begin
			for range 2 { // on the second pass all is warm but the undersized chunk cache
				begin = processorTime()
				stream, err := db.Tree().Open(published.Digest)
				if err != nil {
					b.Fatal(err)
				}
				if _, err := io.Copy(io.Discard, stream); err != nil {
					b.Fatal(err)
				}
				stream.Close()
				spent[form][1] = processorTime() - begin
			}
			if err := db.Close(); err != nil {
				b.Fatal(err)
			}
		}
		upload = append(upload, spent[0][0].Seconds()/spent[1][0].Seconds())
		read = append(read, spent[0][1].Seconds()/spent[1][1].Seconds())
	}
	slices.Sort(upload)
	slices.Sort(read)
	b.ReportMetric(upload[len(upload)/2], "upload/plain")
	b.ReportMetric(read[len(read)/2], "read/plain")
}
