package apitest

import (
	"archive/tar"
	"bytes"
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
)

// archiveOf returns a tar archive of entries without content.
func archiveOf(t *testing.T, entries ...tar.Header) io.Reader {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for i := range entries {
		if err := w.WriteHeader(&entries[i]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return &b
}

// Archives give the same few names to files, directories and links in any order.
func TestNoArchiveDamagesTheTreeOrReadsOutsideItsDirectory(t *testing.T) {
	db := openInRole(t, filepath.Join(t.TempDir(), "db"), withObjects())
	tree := db.Tree()
	secret, err := tree.Put("a", strings.NewReader("secret"), nil)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 1))
	names := []string{"a", "a", "a/a", "a/a/a", "BZh"} // the last starts like bzip2
	kinds := []byte{tar.TypeDir, tar.TypeDir, tar.TypeReg, tar.TypeReg, tar.TypeLink, tar.TypeSymlink}
	for i := range 300 {
		entries := make([]tar.Header, 2+random.IntN(4))
		for j := range entries {
			entries[j] = tar.Header{Typeflag: kinds[random.IntN(len(kinds))], Name: names[random.IntN(len(names))], Linkname: names[random.IntN(len(names))]}
		}
		into, _, err := tree.MakeDirectories(strconv.Itoa(i / 2)) // the second finds what the first left
		if err == nil {
			_, err = tree.ImportTar(t.Context(), archiveOf(t, entries...), into.Entity, &stardust.ImportOptions{Preserve: stardust.Preserve{HardLinks: true}})
		}
		if err != nil {
			t.Fatalf("archive %d: %v", i, err)
		}
	}
	if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged > 0 {
		t.Errorf("%+v, %v", report, err)
	}
	for entry, err := range tree.Walk(0) {
		if err != nil || entry.Record.Digest == secret.Digest && entry.Path != "a" {
			t.Fatalf("%s has the secret: %v", entry.Path, err)
		}
	}
}

func TestFilesWithNewContentLeaveTheirHardLinks(t *testing.T) {
	tree, links := openInRole(t, filepath.Join(t.TempDir(), "db"), withObjects()).Tree(), stardust.Preserve{HardLinks: true}
	var apart, out bytes.Buffer
	w := tar.NewWriter(&apart)
	err := errors.Join(w.AddFS(fstest.MapFS{"a": {Data: []byte("new")}, "b": {Data: []byte("new")}}), w.Close())
	for _, archive := range []io.Reader{archiveOf(t, tar.Header{Name: "a"}, tar.Header{Name: "b", Typeflag: tar.TypeLink, Linkname: "a"}), &apart} {
		if err == nil {
			_, err = tree.ImportTar(t.Context(), archive, 0, &stardust.ImportOptions{Preserve: links})
		}
	}
	if err := cmp.Or(err, tree.ExportTar(t.Context(), 0, &out, &links)); err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(out.Bytes(), []byte("new")); n != 2 {
		t.Errorf("the archive has the content %d times", n)
	}
}

func TestAnIncrementalArchiveKeepsItsDirectories(t *testing.T) {
	tree := open(t).Tree()
	report, err := tree.ImportTar(t.Context(), archiveOf(t, tar.Header{Name: "empty/", Typeflag: 'D', Mode: 0o700, Format: tar.FormatGNU}), 0, nil)
	if err != nil || report.Directories != 1 || report.Skipped != 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestEveryKindOfEntryIsTakenAsGNUTarTakesIt(t *testing.T) {
	for name, test := range map[string]struct {
		entries         []tar.Header
		created, failed int64
	}{
		"a file that was named twice":  {[]tar.Header{{Name: "a"}, {Name: "./a", Typeflag: tar.TypeLink, Linkname: "a"}}, 1, 0},
		"a link to nothing but itself": {[]tar.Header{{Name: "a", Typeflag: tar.TypeLink, Linkname: "a"}}, 0, 1},
		"a contiguous file":            {[]tar.Header{{Name: "a", Typeflag: tar.TypeCont}}, 1, 0},
		"git's commit":                 {[]tar.Header{{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "897ca5b"}}}, 0, 0},
		"a label":                      {[]tar.Header{{Name: "Monday", Typeflag: 'V'}}, 0, 0},
		"the rest of a split file":     {[]tar.Header{{Name: "a", Typeflag: 'M'}}, 0, 1},
	} {
		report, err := open(t).Tree().ImportTar(t.Context(), archiveOf(t, test.entries...), 0, nil)
		if err != nil || report.Created != test.created || report.Failed != test.failed || report.Skipped != 0 {
			t.Errorf("%s: %+v, %v", name, report, err)
		}
	}
}

func TestNamesOfExtendedAttributesAreEscapedAsGNUTarDoes(t *testing.T) {
	const record = "SCHILY.xattr.user.a%3Db%253D"
	tree := open(t).Tree()
	in := archiveOf(t, tar.Header{Name: "a", PAXRecords: map[string]string{record: "v"}})
	_, err := tree.ImportTar(t.Context(), in, 0, &stardust.ImportOptions{Preserve: stardust.Preserve{Xattrs: true}})
	file, missing := tree.Resolve("a")
	kept, unread := tree.FileAttributes(file.Entity)
	var out bytes.Buffer
	if err := cmp.Or(err, missing, unread, tree.ExportTar(t.Context(), 0, &out, nil)); err != nil {
		t.Fatal(err)
	}
	if string(kept.Xattrs["user.a=b%3D"]) != "v" {
		t.Errorf("stored: %q", kept.Xattrs)
	}
	if h, err := tar.NewReader(&out).Next(); err != nil || h.PAXRecords[record] != "v" {
		t.Errorf("written: %+v, %v", h, err)
	}
}

func TestWhatFollowsAnArchiveIsStoredOrReported(t *testing.T) {
	bytesOf := func(entries ...tar.Header) string {
		data, _ := io.ReadAll(archiveOf(t, entries...)) // it is in memory
		return string(data)
	}
	first, second, zeros := bytesOf(tar.Header{Name: "a"}), bytesOf(tar.Header{Name: "b"}), strings.Repeat("\x00", 20*512)
	for name, c := range map[string]struct {
		input            string
		created, skipped int64
		refused          bool
	}{
		"another":             {first + second, 2, 0, false},
		"padded ones":         {bytesOf() + first + zeros + bytesOf() + second + zeros, 2, 0, false},
		"a cut one":           {first + second[:512], 2, 0, true},
		"a cut header":        {first + second[:100], 1, 0, true},
		"text":                {first + zeros + strings.Repeat("text", 9000), 1, 0, true},
		"an untidy padding":   {first + strings.Repeat("x", len(zeros)-len(first)), 1, 1, false},
		"a record unheard of": {bytesOf(tar.Header{Name: "a", PAXRecords: map[string]string{"SCHILY.fflags": "nodump"}}), 1, 1, false},
	} {
		report, err := open(t).Tree().ImportTar(t.Context(), strings.NewReader(c.input), 0,
			&stardust.ImportOptions{JoinedArchives: true, Preserve: stardust.PreserveAll()})
		if report.Created != c.created || report.Skipped != c.skipped || (err != nil) != c.refused {
			t.Errorf("%s: %+v, %v", name, report, err)
		}
	}
}
