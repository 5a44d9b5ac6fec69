package platforms

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// withDrives makes the directories p and q the drives P: and Q:.
func withDrives(t *testing.T) windows {
	built(t)
	w := newWindows(t)
	for _, drive := range []string{"p", "q"} {
		w.write(drive+"/data/"+drive+".txt", drive)
		link := filepath.Join(os.Getenv("WINEPREFIX"), "dosdevices", drive+":")
		must(t, os.Symlink(filepath.Join(w.dir, drive), link))
		t.Cleanup(func() { must(t, os.Remove(link)) })
	}
	return w
}

// stores expects the files of the database db.
func (w windows) stores(want ...string) {
	w.Helper()
	out, err := w.command("find db --type f").Output()
	got := strings.Fields(string(out))
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		w.Errorf("the database has %q, %v; want %q", got, err, want)
	}
}

func TestASecondDriveGetsADirectoryOfItsOwn(t *testing.T) {
	w := withDrives(t)
	for range 2 {
		w.run(0, `import db P:\data --into /pc --delete`, "into /pc/data")
		w.run(0, `import db Q:\ --into /pc --delete`, "into /pc/Q")
		w.stores("/pc/Q/data/q.txt", "/pc/data/p.txt")
	}
	w.run(0, `import db q:/ \\?\P:\data --into pc --delete`, "2 unchanged")
}

func TestOneCommandTakesSeveralDrives(t *testing.T) {
	w := withDrives(t)
	w.run(0, `import db P:\ Q:\ --into /pc --delete`)
	w.stores("/pc/P/data/p.txt", "/pc/Q/data/q.txt")
	w.run(0, `import db Q:\ --into /pc --delete`, "1 unchanged")
}

func TestAWholeDriveSparesTheOthersBeneathIt(t *testing.T) {
	w := withDrives(t)
	w.write("p/private", "p")
	w.write("q/private", "q")
	w.run(0, `import db P:\ --into /pc --delete`)
	w.run(0, `import db Q:\data --into /pc --delete`, "into /pc/Q/data")
	must(t, os.Remove(w.dir+"/p/private"))
	w.run(0, `import db P:\ --into /pc --delete`, "1 removed")
	w.stores("/pc/Q/data/q.txt", "/pc/data/p.txt")

	must(t, os.Rename(w.dir+"/q/data/q.txt", w.dir+"/q/data/new.txt"))
	w.run(0, `import db P:\ Q:\data --into /pc --delete`)
	w.stores("/pc/Q/data/new.txt", "/pc/data/p.txt")

	w.write("p/Q/data/own.txt", "p")
	w.run(1, `import db P:\ --into /pc --delete`, `P:\Q is not imported`)
	w.stores("/pc/Q/data/new.txt", "/pc/data/p.txt")
	w.run(0, `import db P:\ --into /pc --delete --exclude P:\Q`)
}

func TestAFolderIsOneBackupInAnyLetterCase(t *testing.T) {
	w := withDrives(t)
	w.write("p/data/sub/s.txt", "s")
	w.run(0, `import db P:\data P:\DATA P:\Data\sub --into /pc --delete`)
	w.run(0, `import db Q:\data --into /pc --delete`)
	w.run(0, `import db p:\DATA\SUB Q:\Data --into /pc --delete`, "2 unchanged")
	w.run(0, `import db P:\data\P.TXT /pc/data`, "1 unchanged")
	w.stores("/pc/Q/data/q.txt", "/pc/data/p.txt", "/pc/data/sub/s.txt")
}

func TestAFolderMayBeCalledLikeADrive(t *testing.T) {
	w := withDrives(t)
	w.write("p/Q/own.txt", "p")
	for range 2 {
		w.run(0, `import db P:\ --into /pc --delete`)
		w.run(0, `import db Q:\ --into /pc --delete`)
	}
	w.stores("/pc/Q-drive/data/q.txt", "/pc/Q/own.txt", "/pc/data/p.txt")
}

func TestPathsInTheDatabaseTakeBackslashes(t *testing.T) {
	w := newWindows(t)
	w.run(0, `import db in backups\pc`)
	w.run(0, `import db in\sub --into \more\pc`)
	w.run(0, `put db in\sub\kept new\dir\ -p`)
	w.run(0, `mv db \new\dir\kept new/dir\moved`)
	w.run(0, `rm db backups\pc\sub\left more\pc -r`)
	w.stores("/backups/pc/sub/kept", "/new/dir/moved")
	w.run(0, `export db backups\pc out`)
	w.holds("out", "sub/kept=first")
	w.run(0, `push db file://Z:@\bucket`)
	w.run(0, `cat file:///Z:@\bucket .\new\dir\moved`, "first")
}

func TestANameWithABackslashCanStillBeNamed(t *testing.T) {
	w := newWindows(t)
	var archive bytes.Buffer
	entries := tar.NewWriter(&archive)
	for _, name := range []string{`units/a\x2db`, "units/a/x2db"} {
		must(t, entries.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(name))}))
		_, err := io.WriteString(entries, name)
		must(t, err)
	}
	must(t, entries.Close())
	untar := w.command("untar db")
	untar.Stdin = &archive
	must(t, untar.Run())
	w.run(0, `cat db units/a\x2db`, `units/a\x2db`)
	w.run(0, `rm db units/a\x2db`)
	w.stores("/units/a/x2db")
}
