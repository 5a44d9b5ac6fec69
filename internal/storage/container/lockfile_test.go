package container

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// plantClaim makes a database with a lock file, which counts on a local disk, too.
func plantClaim(t *testing.T, change func(*lockFileOwner)) (path string) {
	path = filepath.Join(kit.PlainDir(t), "db")
	table(t, path)
	site, err := system.SiteOf(filepath.Dir(path))
	other := lockFileOwner{Site: site, Holder: Holder{PID: 1, Host: "attic"}, Path: path}
	change(&other)
	var text bytes.Buffer
	if err := errors.Join(err, other.writeTo(&text), os.WriteFile(path+lockFileSuffix, text.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func ofAnotherMachine(c *lockFileOwner) {
	c.Site = system.Site{Mount: "x", Paths: "x", Machine: "x", Boot: "x"}
}

func TestOnlyAClaimThatIsKnownToBeDeadIsTakenOver(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*lockFileOwner)
		want   error
	}{
		"killed":                  {func(*lockFileOwner) {}, nil},
		"killed in a container":   {func(c *lockFileOwner) { c.Paths, c.Machine = "x", "x" }, nil},
		"mounted again":           {func(c *lockFileOwner) { c.Mount = "x" }, nil},
		"restarted":               {func(c *lockFileOwner) { c.Mount, c.Paths, c.Boot = "x", "x", "x" }, nil},
		"a container's own mount": {func(c *lockFileOwner) { c.Mount, c.Paths = "x", "x" }, ErrLocked},
		"another machine":         {ofAnotherMachine, ErrLocked},
	} {
		path := plantClaim(t, test.change)
		c, err := Open(path, Options{})
		if err == nil {
			err = c.Close()
		}
		if !errors.Is(err, test.want) || pathExists(path+lockFileSuffix) != (err != nil) {
			t.Errorf("%s: %v, leaving %s", name, err, names(t, filepath.Dir(path)))
		}
	}
}

func TestTheLastOfAMountRemovesItsClaim(t *testing.T) {
	path := plantClaim(t, func(*lockFileOwner) {})
	writer, reader := openTest(t, path, Options{}), openTest(t, path, Options{ReadOnly: true})
	if err := writer.Close(); err != nil || !pathExists(path+lockFileSuffix) {
		t.Errorf("the reader lost the claim: %v", err)
	}
	if err := reader.Close(); err != nil || pathExists(path+lockFileSuffix) {
		t.Errorf("the claim stays: %v", err)
	}
}

func TestAWriterStopsOnceItsClaimIsLifted(t *testing.T) {
	path := plantClaim(t, func(*lockFileOwner) {})
	c := openTest(t, path, Options{})
	at, err := c.Allocate(1)
	if err := errors.Join(err, os.Remove(path+lockFileSuffix)); err != nil {
		t.Fatal(err)
	}
	c.disk.lockFile.lastCheckTick.Store(0)
	if err := c.WriteAt(at, []byte{1}); !errors.Is(err, ErrMoved) {
		t.Errorf("it wrote on: %v", err)
	}
}

func TestABystanderTouchesNothingAndNoticesAWriter(t *testing.T) {
	path := plantClaim(t, ofAnotherMachine)
	if _, err := OpenDamagedFile(path, nil); !errors.Is(err, ErrLocked) {
		t.Errorf("a repair began: %v", err)
	}
	var warnings bytes.Buffer
	c := openTest(t, path, Options{ReadOnly: true, Logger: slog.New(slog.NewTextHandler(&warnings, nil))})
	conn := connect(t, c)
	defer conn.Close()
	wantText(t, conn, `SELECT count(*) FROM sqlite_schema`, "1")
	if pathExists(path + "-shm") {
		t.Error("it made shared memory")
	}
	f, _, err := openFile(path, false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt((&controlRecord{sequence: 1000}).encode(), headControlOff); err != nil {
		t.Fatal(err)
	}
	if err := conn.Exec(`SELECT * FROM t`); !errors.Is(err, ErrLocked) {
		t.Errorf("it read on: %v", err)
	}
	c.WarnIfStale()
	if !bytes.Contains(warnings.Bytes(), []byte("another machine wrote")) {
		t.Errorf("reads from its caches get no warning: %q", &warnings)
	}
}
