package faults

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// Pages that are free, or beyond the end after a compaction, once had rows that are no longer true.
func TestSalvageBringsBackNothingThatWasForgotten(t *testing.T) {
	need.NoRace(t)
	u := newUser(t, nil)
	for round := range 6 {
		source := fstest.MapFS{}
		for i := range 150 {
			file := &fstest.MapFile{Data: fmt.Append(nil, i)}
			source[fmt.Sprint("k", i)], source[fmt.Sprint("f", round, "-", i)] = file, file
		}
		u.must(u.Tree().Import(t.Context(), source, 0, &stardust.ImportOptions{Delete: true}))
	}
	unforgotten := u.atRest()
	u.open(nil)
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	want, forgotten := treeOf(t, u.DB), u.atRest()
	u.open(nil)
	u.must(u.Compact(t.Context(), nil))
	extent, compacted := access.Engine(u.DB).Container.Reserved()[1], u.atRest()
	earlier := bytes.Clone(compacted) // as earlier versions left it
	end := pagesEnd(earlier)
	copy(earlier[end:extent.End()], unforgotten[end:])
	forgotten[extent.Offset] ^= 1 // the first page says which are in use
	compacted[extent.Offset] ^= 1
	for name, file := range map[string][]byte{"forgotten": forgotten, "compacted": compacted, "earlier": earlier} {
		if got := u.salvage(file); !maps.Equal(got, want) {
			t.Errorf("%s: %d files are not the %d that it had", name, len(got), len(want))
		}
	}
}

func TestSalvageUsesTheLogThoughTheSecondNoteIsLost(t *testing.T) {
	u := newUser(t, nil)
	u.put("f", []byte("in the log"))
	want, file, log := treeOf(t, u.DB), u.read(u.path), u.read(u.path+"-wal")
	u.atRest()
	u.must(nil, os.WriteFile(u.path+"-wal", log, 0o600))
	file[bytes.LastIndex(file, []byte("SDnote"))] ^= 1
	if got := u.salvage(file); !maps.Equal(got, want) {
		t.Errorf("salvage finds %v", got)
	}
}

func TestSalvageRefusesNewerTables(t *testing.T) {
	u := newUser(t, nil)
	conn, err := sqlite3.Open(access.Engine(u.DB).Container.DSN())
	u.must(nil, err)
	u.must(nil, errors.Join(conn.Exec(`PRAGMA user_version = 99`), conn.Close(), u.Close()))
	_, err = stardust.Salvage(t.Context(), u.path, u.path+".saved", nil)
	if e, ok := errors.AsType[*stardust.Error](err); !ok || e.Code != stardust.CodeNewerFormat {
		t.Error(err)
	}
}

func TestSalvageShowsWholePayloadsWhoseNamesAreLost(t *testing.T) {
	need.Also32Bit(t)
	u, small, large := newUser(t, nil), []byte("small"), twoChunks(1)
	u.put("small", small)
	u.put("large", large)
	_, report := u.salvageReport(zeroed(u.atRest(), "node", "log"), false)
	if len(report.Orphans) != 2 || !slices.Contains(report.Orphans, digestOf(small)) || !slices.Contains(report.Orphans, digestOf(large)) {
		t.Errorf("%+v", report)
	}
}

func TestSalvageFindsALastChunkThatIsASmallFileToo(t *testing.T) {
	u, large := newUser(t, nil), twoChunks(1)
	u.put("so that chunks and payloads have different ids", twoChunks(2))
	u.put("tail", large[len(large)-500:])
	u.put("large", large)
	want := treeOf(t, u.DB)
	if got := u.salvage(zeroed(u.atRest(), "chunk")); !maps.Equal(got, want) {
		t.Errorf("salvage finds %v", got)
	}
}

func TestAFileWhoseLatestContentIsLostGetsItsLastWholeVersion(t *testing.T) {
	u := newUser(t, nil)
	versions := [][]byte{noise.Bytes(1, 5000), noise.Bytes(2, 5000), noise.Bytes(3, 5000), noise.Bytes(4, 5000)}
	u.put("forgotten", versions[0])
	u.put("forgotten", versions[3])
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	u.put("f", versions[0])
	whole, err := u.Tree().WriteFile("f", versions[1], nil)
	u.must(nil, err)
	u.put("f", versions[2])
	u.put("f", versions[3])
	file := u.atRest()
	for _, lost := range versions[2:] {
		file[bytes.Index(file, lost)] ^= 1
	}
	files, report := u.salvageReport(file, true)
	if len(files) != 1 || files["f"] != whole.Digest {
		t.Errorf("the files are %v", files)
	}
	lost := report.LostFiles
	if report.Lossless() || len(lost) != 2 || lost[0].Earlier != 0 || lost[1].Earlier != whole.Revision || lost[1].Digest != digestOf(versions[3]) {
		t.Errorf("lost: %+v", lost)
	}
}
