package container

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// tables is a writer with one table, whose rows take a page each.
type tables struct {
	*testing.T
	*Container
	conn *sqlite3.Conn
	hook Hook // may be changed at any time
}

func newTables(t *testing.T) *tables {
	w := &tables{T: t}
	w.open(filepath.Join(need.FastDir(t), "db"))
	run(t, w.conn, `CREATE TABLE t(letter TEXT, filler BLOB)`)
	return w
}

func (w *tables) open(path string) {
	w.Container = openTest(w.T, path, Options{Create: true, Hook: func(op Op, do func() error) error { return w.hook.run(op, do) }})
	conn := connect(w.T, w.Container)
	w.conn = conn
	w.Cleanup(func() { _ = conn.Close() })
}

func (w *tables) add(letter string, rows int) error {
	return w.conn.Exec(fmt.Sprintf(`WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)
		INSERT INTO t SELECT '%s', zeroblob(3000) FROM n LIMIT %d`, letter, rows))
}

func (w *tables) checkpoint() error {
	_, _, err := w.conn.WALCheckpoint("main", sqlite3.CHECKPOINT_TRUNCATE)
	return err
}

// growAndEmpty leaves an empty table, and an extent that TrimPages releases. It returns that extent.
func (w *tables) growAndEmpty() Extent {
	kit.Must(w.T, w.add("a", 200), w.checkpoint(), w.conn.Exec(`DELETE FROM t; VACUUM`), w.checkpoint())
	return w.superblock.extents[1]
}

// newReader returns a connection of another Container, which has read the table.
func (w *tables) newReader() *sqlite3.Conn {
	reader := connect(w.T, openTest(w.T, w.path, Options{ReadOnly: true}))
	w.Cleanup(func() { _ = reader.Close() })
	wantText(w.T, reader, countRows, "0")
	return reader
}

const countRows = `SELECT count(*) FROM t WHERE letter = 'b'`

func TestAReaderLeavesReleasedPagesThatStillHaveTheirChecksums(t *testing.T) {
	for name, inWAL := range map[string]int{"the first page is in the file": 0, "the first page is in the log": 1} {
		t.Run(name, func(t *testing.T) {
			w := newTables(t)
			released := w.growAndEmpty()
			reader := w.newReader()
			old := make([]byte, released.Size)
			_, errRead := w.ReadAt(old, released.Offset)
			_, errTrim := w.TrimPages()
			kit.Must(t, errRead, errTrim, w.WriteAt(released.Offset, old)) // as an interrupted release 0.10 leaves them
			kit.Must(t, w.add("b", 100), w.checkpoint(), w.add("b", inWAL))
			wantText(t, reader, countRows, fmt.Sprint(100+inWAL))
		})
	}
}

func TestPagesLoseTheirChecksumsBeforeTheyAreReleased(t *testing.T) {
	for _, punches := range []bool{true, false} {
		w := newTables(t)
		released, start := w.growAndEmpty(), w.superblock.extents[0].Size
		w.hook = func(op Op, do func() error) error {
			page := make([]byte, PageSize)
			for at := int64(0); op.Kind == OpWrite && op.Offset < headControlOff && at < released.Size; at += PageSize {
				if _, err := w.ReadAt(page, released.Offset+at); err != nil || w.pageChecksummer.check(page, start+at) {
					return errors.Join(err, errors.New("the superblock is written while a released page is readable"))
				}
			}
			if op.Kind == OpPunch && !punches {
				return nil
			}
			return do()
		}
		gone, err := w.TrimPages()
		if err != nil || len(gone) == 0 {
			t.Errorf("with holes: %v: released %v: %v", punches, gone, err)
		}
		w.hook = nil
	}
}

func TestACommitDoesNotBuildOnASuperblockWhoseSyncHasFailed(t *testing.T) {
	w := newTables(t)
	w.growAndEmpty()
	reader := w.newReader()
	w.hook = func(op Op, do func() error) error {
		if op.SyncReason == SyncSuperblock {
			return syscall.EIO
		}
		return do()
	}
	if _, err := w.TrimPages(); err == nil {
		t.Fatal("the sync has not failed")
	}
	w.hook = nil
	kit.Must(t, w.add("b", 100), w.checkpoint())
	wantText(t, reader, countRows, "100")
}

// limitSize lets the database's file grow to so many bytes.
func (w *tables) limitSize(size int64) {
	w.hook = func(op Op, do func() error) error {
		end := op.Offset
		for _, piece := range op.Data {
			end += int64(len(piece))
		}
		if op.Kind == OpWrite && !op.WAL && end > size {
			return syscall.EFBIG
		}
		return do()
	}
}

func TestACommitWithoutRoomInTheFileIsRefusedAndTakesNone(t *testing.T) {
	w := newTables(t)
	committed := 0
	for range 300 { // more than the list of extents has places
		w.limitSize(w.Tail() + 40<<10)
		for i := 0; i < 100 && w.add("b", 2) == nil; i++ {
			committed += 2
		}
		info, err := os.Stat(w.path)
		kit.Must(t, err, w.EraseFailedCommit(w.conn), w.checkpoint())
		if info.Size() != w.Tail() {
			t.Fatalf("the file has %d bytes, and uses %d", info.Size(), w.Tail())
		}
	}
	w.hook = nil
	if committed < 200 {
		t.Errorf("the file has grown only for %d rows", committed)
	}
	for range 20 {
		kit.Must(t, w.add("b", 100))
	}
	wantText(t, w.conn, countRows, fmt.Sprint(committed+2000))
}

func TestALogThatAnEarlierReleaseHasLeftNamesTheRoomThatItNeeds(t *testing.T) {
	w := newTables(t)
	backed := w.backedBytes.Swap(math.MaxInt64) // so the commit does not grow the file
	kit.Must(t, w.add("b", 500))
	w.backedBytes.Store(backed)
	path, size := w.path, w.Tail()
	w.limitSize(size)
	err := errors.Join(w.conn.Close(), w.Close())
	_, text, _ := strings.Cut(fmt.Sprint(err), "the tables need ")
	var needed int64
	if _, errScan := fmt.Sscan(text, &needed); errScan != nil || needed > 500*PageSize {
		t.Fatalf("closing says: %v", err)
	}
	w.limitSize(size + needed)
	w.open(path)
	kit.Must(t, w.checkpoint())
	wantText(t, w.conn, countRows, "500")
}
