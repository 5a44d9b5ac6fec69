//go:build unix

package load

import (
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// The sizes of the files that are read, and of the upload meanwhile.
const smallSize, largeSize = 4 << 10, 10 << 30

// Each MiB of an upload of 10 GiB waits for a small read, so a read that waited for the upload would never end. The case
// "serve" of bench has the latency of those reads.
func TestSmallReadsGoOnBesideALargeUpload(t *testing.T) {
	need.BeforeRelease(t)
	s := start(t)
	to := plain(t.Context(), manyConnections(t), s.base+"v1/files/")
	base := noise.Bytes(1, bodySize)
	names := make([]string, 500)
	for i := range names {
		names[i] = fmt.Sprintf("small-%d", i)
		kit.Must(t, to.put(names[i], content(base, uint64(i))[:smallSize]))
	}
	body, upload := io.Pipe()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.base+"v1/files/large", body)
	kit.Must(t, err)
	stored := make(chan error, 1)
	go func() {
		_, err := do(http.DefaultClient, request)
		stored <- err
	}()
	for i := range largeSize / bodySize {
		_, errWrite := upload.Write(stamp(base, uint64(len(names)+i)))
		n, errRead := to.get(names[i%len(names)])
		kit.Must(t, errWrite, errRead)
		if n != smallSize {
			t.Fatalf("%d bytes were read", n)
		}
	}
	kit.Must(t, upload.Close(), <-stored)
	most := s.memory()
	if most > maxMemory {
		t.Errorf("%d MiB of memory", most>>20)
	}
}
