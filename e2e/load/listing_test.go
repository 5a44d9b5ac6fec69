//go:build unix

package load

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestAMillionEntriesAreListedInBoundedMemory(t *testing.T) {
	need.BeforeRelease(t)
	const entries, together = 1_000_000, 4000
	path := filepath.Join(t.TempDir(), "db")
	db, err := stardust.Open(path, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	nodes := make([]stardust.NewNode, together)
	for from := 0; from < entries && err == nil; from += together {
		for i := range nodes {
			nodes[i].Name = strconv.Itoa(entries + from + i)
		}
		_, err = db.Tree().Create(nodes...)
	}
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	s, began := serve(t, path), time.Now()
	request, err := http.NewRequestWithContext(t.Context(), "PROPFIND", s.base+"dav/", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Depth", "1")
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	tags := 0
	for body := bufio.NewReader(answer.Body); err == nil; {
		var text []byte
		if text, err = body.ReadSlice('>'); bytes.HasSuffix(text, []byte("href>")) {
			tags++
		}
	}
	most := s.memory()
	t.Logf("%v, %d MiB of memory", time.Since(began), most>>20)
	if listed := tags/2 - 1; listed != entries || err != io.EOF || most > maxMemory {
		t.Errorf("%d entries were listed in %d MiB: %v", listed, most>>20, err)
	}
}
