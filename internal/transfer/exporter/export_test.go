package exporter

import (
	"errors"
	"io"
	"iter"
	"syscall"
	"testing"
)

// fullSource has three files. The disk fills up while the second is written.
type fullSource struct {
	Source
	tried int
}

func (*fullSource) Walk(int64) iter.Seq2[Node, error] {
	return func(yield func(Node, error) bool) {
		for _, name := range []string{"a", "b", "c"} {
			if !yield(Node{Path: name, Name: name, File: true, Size: 4}, nil) {
				return
			}
		}
	}
}

func (s *fullSource) WriteContent(_ *Node, to io.Writer) error {
	s.tried++
	if _, err := io.WriteString(to, "data"); err != nil || s.tried == 1 {
		return err
	}
	return syscall.ENOSPC
}

func TestAFullDiskEndsAnExport(t *testing.T) {
	from := new(fullSource)
	report, err := Export(t.Context(), from, 0, t.TempDir(), Options{Workers: 1})
	if !errors.Is(err, syscall.ENOSPC) || from.tried != 2 {
		t.Errorf("got %v after %d files, want a full disk after 2", err, from.tried)
	}
	if report.Created != 1 || report.Bytes != 4 {
		t.Errorf("counted %d files and %d bytes, want 1 and 4", report.Created, report.Bytes)
	}
}
