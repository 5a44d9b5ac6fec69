package open

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/nodes"
)

func TestAReadOnlyFileGetsNoAdviceForProgrammers(t *testing.T) {
	const advice = "open it read-only"
	err := &stardust.Error{Status: stardust.StatusUnavailable, Code: stardust.CodeReadOnly, Err: errors.New(advice)}
	if got := ui.Explain(Failure("my.stardust", err)); !strings.Contains(got, "my.stardust") || strings.Contains(got, advice) {
		t.Errorf("got %q, want the file's name without the library's advice", got)
	}
}

func TestAWriteOnAFullDiskNamesTheDatabase(t *testing.T) {
	e := &Opener{Err: io.Discard, Now: time.Now}
	err := e.Write(t.Context(), filepath.Join(t.TempDir(), "my.stardust"), true, func(*Session) error {
		return &stardust.Error{Status: stardust.StatusIO, Code: stardust.CodeNoSpace, Err: syscall.ENOSPC}
	})
	if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(ui.Explain(err), "my.stardust") {
		t.Errorf("got %v, want a full disk and the file's name", err)
	}
}

func TestAJobOutlastsItsCache(t *testing.T) {
	cache, url := t.TempDir(), "file://"+t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache)
	o := &Opener{TakesBuckets: true}
	o.Now = time.Now
	o.Err = io.Discard
	if err := o.CreateBucket(t.Context(), url); err != nil {
		t.Fatal(err)
	}
	err := o.Write(t.Context(), url, false, func(s *Session) error {
		if err := os.RemoveAll(filepath.Dir(s.File)); err != nil {
			t.Skip("this system removes no open file")
		}
		_, _, err := nodes.MakeDirectories(s.Tree, "new")
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
