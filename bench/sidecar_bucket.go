package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

const (
	// The distance of a farBucket: the wait before each answer, and the bytes a second that
	// all answers share.
	farLatency = 20 * time.Millisecond
	farRate    = 100e6
	// farBurst is how much unused time the link saves up, to make up for late timers.
	farBurst = 5 * time.Millisecond
	// farFolder has all objects. rclone serves each folder as a bucket.
	farFolder = "data"
	// A GET of the object farSlow is answered only after farSlowLatency.
	farSlow        = "slow"
	farSlowLatency = 2 * time.Second
)

// farBucket is a read-only S3 bucket at a distance. Its objects repeat one block of noise, so
// that it takes neither disk nor much CPU from those that are measured.
type farBucket struct {
	sizes map[string]int64 // by name
	names []string         // sorted
	block []byte
	sent  atomic.Int64
	// slowGets counts the GETs of farSlow.
	slowGets atomic.Int64

	mu   sync.Mutex
	free time.Time // when what was sent is through
}

func newFarBucket(sizes map[string]int64) *farBucket {
	return &farBucket{sizes: sizes, names: slices.Sorted(maps.Keys(sizes)), block: noise.Bytes(7, 1<<20)}
}

func (f *farBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if clock.Sleep(r.Context(), farLatency) != nil {
		return
	}
	if strings.Trim(r.URL.Path, "/") == benchBucket {
		f.list(w, r.URL.Query().Get("prefix"), r.URL.Query().Get("delimiter"))
		return
	}
	size, ok := f.sizes[strings.TrimPrefix(r.URL.Path, "/"+benchBucket+"/"+farFolder+"/")]
	if !ok {
		http.NotFound(w, r)
		return
	}
	if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/"+farSlow) {
		f.slowGets.Add(1)
		if clock.Sleep(r.Context(), farSlowLatency) != nil {
			return
		}
	}
	w.Header().Set("ETag", `"0-1"`)
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Unix(1e9, 0), io.NewSectionReader(f, 0, size))
}

func (f *farBucket) list(w io.Writer, prefix, delimiter string) {
	fmt.Fprint(w, "<ListBucketResult><IsTruncated>false</IsTruncated>")
	if prefix == "" && delimiter != "" {
		fmt.Fprintf(w, "<CommonPrefixes><Prefix>%s/</Prefix></CommonPrefixes>", farFolder)
	} else {
		for _, name := range f.names {
			if key := farFolder + "/" + name; strings.HasPrefix(key, prefix) {
				fmt.Fprintf(w, `<Contents><Key>%s</Key><Size>%d</Size><ETag>"0-1"</ETag><LastModified>2001-09-09T01:46:40Z</LastModified></Contents>`, key, f.sizes[name])
			}
		}
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

// ReadAt gives the bytes of any object, at the pace of the link.
func (f *farBucket) ReadAt(p []byte, off int64) (int, error) {
	for n := 0; n < len(p); {
		n += copy(p[n:], f.block[(off+int64(n))%int64(len(f.block)):])
	}
	f.sent.Add(int64(len(p)))
	f.mu.Lock()
	if earliest := time.Now().Add(-farBurst); f.free.Before(earliest) {
		f.free = earliest
	}
	f.free = f.free.Add(time.Duration(float64(len(p)) / farRate * float64(time.Second)))
	wait := time.Until(f.free)
	f.mu.Unlock()
	if wait > 0 {
		<-time.After(wait)
	}
	return len(p), nil
}

// sentOnceIdle returns the bytes sent so far, once no more are being sent.
func (f *farBucket) sentOnceIdle() int64 {
	for {
		sent := f.sent.Load()
		if <-time.After(15 * farLatency); f.sent.Load() == sent {
			return sent
		}
	}
}
