package faults

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/btree"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// user is somebody whose every step must succeed.
type user struct {
	*testing.T
	*stardust.DB
	path string
}

func newUser(t *testing.T, hook container.Hook) *user {
	u := &user{T: t, path: filepath.Join(need.FastDir(t), "db")}
	u.open(hook)
	t.Cleanup(func() { _ = u.Close() })
	return u
}

func (u *user) must(_ any, err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func (u *user) open(hook container.Hook) {
	u.Helper()
	db, err := stardust.Open(u.path, hooked(hook))
	u.must(nil, err)
	u.DB = db
}

func (u *user) put(name string, data []byte) {
	u.Helper()
	u.must(u.Tree().Put(name, bytes.NewReader(data), nil))
}

func (u *user) read(path string) []byte {
	u.Helper()
	data, err := os.ReadFile(path)
	u.must(nil, err)
	return data
}

// atRest closes the database and returns its bytes.
func (u *user) atRest() []byte {
	u.Helper()
	u.must(nil, u.Close())
	return u.read(u.path)
}

// salvageReport returns the files that salvage finds in these bytes, except for orphans.
func (u *user) salvageReport(file []byte, clonable bool) (map[string]stardust.Digest, *stardust.SalvageReport) {
	u.Helper()
	saved := user{T: u.T, path: filepath.Join(need.FastDir(u.T), "saved")}
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	report, err := stardust.Salvage(u.Context(), u.path, saved.path, nil)
	u.must(nil, err)
	saved.open(nil)
	defer saved.Close()
	u.must(nil, checkClean(saved.DB))
	if clonable {
		u.must(nil, saved.replayLog())
	}
	files := treeOf(u.T, saved.DB)
	maps.DeleteFunc(files, func(path string, d stardust.Digest) bool { return strings.HasSuffix(path, d.String()) })
	return files, report
}

func (u *user) salvage(file []byte) map[string]stardust.Digest {
	u.Helper()
	files, _ := u.salvageReport(file, false)
	return files
}

// pagesEnd returns where the pages in use end, in a file that has them in one extent.
func pagesEnd(file []byte) int64 {
	pages, _ := btree.Header(file[firstPage:])
	return firstPage + pages*container.PageSize
}

const firstPage int64 = 3 * container.PageSize

// zeroed returns a file without the root pages of some of its tables.
func zeroed(file []byte, tables ...string) []byte {
	file = bytes.Clone(file)
	for _, table := range tables {
		clear(rootPage(file, table))
	}
	return file
}

// rootPage returns the page of a small table, which is where the schema made it.
func rootPage(file []byte, table string) []byte {
	number := map[string]int64{"chunk": 2, "node": 5, "log": 12}[table]
	return file[firstPage+(number-1)*container.PageSize:][:container.PageSize]
}

// twoChunks returns bytes whose second and last chunk has 500.
func twoChunks(seed uint64) []byte {
	data := noise.Bytes(seed, chunk.Max+500)
	return data[:chunk.Cut(data, true)+500]
}
