package apitest

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/stardustdb/stardust"
)

func TestHardLinksBetweenSymbolicLinksComeBack(t *testing.T) {
	g, unpacked := newGuarded(t), newGuarded(t)
	g.check(errors.Join(os.Symlink("own", g.local+"/a"), os.Link(g.local+"/a", g.local+"/b")))
	links := stardust.Preserve{HardLinks: true}
	_, err := g.db.Tree().Import(t.Context(), os.DirFS(g.local), 0, &stardust.ImportOptions{Preserve: links})
	var archive bytes.Buffer
	g.check(errors.Join(err, g.db.Tree().ExportTar(t.Context(), 0, &archive, nil)))
	_, err = unpacked.db.Tree().ImportTar(t.Context(), &archive, 0, nil)
	g.check(err)
	for name, db := range map[string]*stardust.DB{"imported": g.db, "unpacked": unpacked.db} {
		out := t.TempDir()
		for range 2 {
			report, err := db.Tree().Export(t.Context(), 0, out, &stardust.ExportOptions{Preserve: links})
			a, errA := os.Lstat(out + "/a")
			b, errB := os.Lstat(out + "/b")
			g.check(errors.Join(err, errA, errB))
			if report.Failed > 0 || !os.SameFile(a, b) || b.Mode().Type() != os.ModeSymlink {
				t.Errorf("%s: %v and %v are not one link; problems %v", name, a.Mode(), b.Mode(), report.Problems)
			}
		}
	}
}
