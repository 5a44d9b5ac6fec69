package container

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
)

// TestAKillLeavesADraftOrTheWholeFile looks at the directory as it is before and after every
// step of publishing a temporary file.
func TestAKillLeavesADraftOrTheWholeFile(t *testing.T) {
	inBothForms(t, killLeavesATemporaryOrTheWholeFile)
}

func killLeavesATemporaryOrTheWholeFile(t *testing.T, o Options) {
	dir := t.TempDir()
	var images []map[string]string
	var ending bool
	making := o
	making.Create, making.Temporary = true, true
	making.Hook = func(_ Op, do func() error) error {
		if ending {
			images = append(images, readAll(t, dir))
			defer func() { images = append(images, readAll(t, dir)) }()
		}
		return do()
	}
	c := openTest(t, filepath.Join(dir, "draft"), making)
	conn := connect(t, c)
	run(t, conn, "CREATE TABLE t(x); INSERT INTO t VALUES('whole')")
	ending = true
	if err := errors.Join(conn.Close(), c.CloseAs(filepath.Join(dir, "final"))); err != nil {
		t.Fatal(err)
	}
	if err := RemoveTemporary(filepath.Join(dir, "final")); !errors.Is(err, ErrNotTemporary) {
		t.Errorf("the finished file: %v", err)
	}
	for i, image := range images {
		dir := t.TempDir()
		for name, data := range image {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(data), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := RemoveTemporary(filepath.Join(dir, "draft"))
		left := names(t, dir)
		if err != nil || left != "" && left != "final" {
			t.Fatalf("image %d of %d: %v; left: %s", i, len(images), err, left)
		}
		if left != "" {
			conn := connect(t, openTest(t, filepath.Join(dir, "final"), o))
			wantText(t, conn, "SELECT x FROM t", "whole")
			if err := conn.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestADraftThatSomebodyWroteToIsTheirs(t *testing.T) {
	path := filepath.Join(t.TempDir(), "draft")
	for _, o := range []Options{{Create: true, Temporary: true}, {}} {
		if err := openTest(t, path, o).Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := RemoveTemporary(path); !errors.Is(err, ErrNotTemporary) {
		t.Errorf("got %v, want it kept", err)
	}
}

// Version 1 has no temporary flag. A file that it left unfinished has the control record of its killed writer.
func TestADraftOfVersion1IsRemoved(t *testing.T) {
	for _, killed := range []bool{true, false} {
		path := filepath.Join(t.TempDir(), "db.partial")
		c := openTest(t, path, Options{Create: true, DeferWrites: true})
		old := c.superblock
		old.version, old.trailerOffset = oldestVersion, 0
		first := make([]byte, controlSize)
		if killed {
			first = (&controlRecord{holder: thisProcess()}).encode()
			clear(first[controlMagicOff:])
			binary.LittleEndian.PutUint32(first, crc32.Checksum(first[controlPIDOff:], castagnoli()))
		}
		if err := c.disk.write(0, old.encode(), old.encode(), first); err != nil || c.Close() != nil {
			t.Fatal(err)
		}
		err := RemoveTemporary(path)
		if _, there := os.Stat(path); (err == nil) != killed || (there != nil) != killed {
			t.Errorf("killed %v: %v", killed, err)
		}
	}
}
