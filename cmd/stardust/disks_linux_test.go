package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// newDisk returns the image of an empty file system.
func newDisk(t *testing.T, kind need.Thing) string {
	image := filepath.Join(t.TempDir(), "image")
	kit.Run(t, exec.Command("truncate", "--size=128M", image))
	kit.Run(t, exec.Command("mkfs."+string(kind), "-q", image))
	return image
}

// whileMounted calls fn while a disk is at the mount point "disk" of a directory.
func whileMounted(t *testing.T, dir, image string, fn func()) {
	point := filepath.Join(dir, "disk")
	kit.Must(t, os.MkdirAll(point, 0o700))
	kit.Run(t, exec.Command("mount", "-o", "loop", image, point))
	defer func() { kit.Must(t, syscall.Unmount(point, 0)) }()
	fn()
}

func TestEachDiskAtOneMountPointKeepsItsBackups(t *testing.T) {
	need.NoRace(t)
	for _, kind := range []need.Thing{need.Ext4, need.Btrfs} {
		t.Run(string(kind), func(t *testing.T) {
			need.Ask(t, kind)
			dir, first, second := t.TempDir(), newDisk(t, kind), newDisk(t, kind)
			backUp := func(image, name string) {
				whileMounted(t, dir, image, func() {
					saveFiles(t, dir, map[string]string{"disk/" + name: name})
					succeeds(t, dir, "import db disk --delete")
				})
			}
			backUp(first, "taxes")
			backUp(second, "film")
			backUp(second, "sequel")
			report := succeeds(t, dir, "forget db --keep-last 1")
			if strings.Count(report, "on the file system") != 2 || !strings.Contains(report, "1 of 2 runs kept") {
				t.Errorf("forget says: %s", report)
			}
			if got := succeeds(t, dir, "get db /taxes - --deleted"); got != "taxes" {
				t.Errorf("the first disk's file has %q", got)
			}
		})
	}
}

func TestBtrfsSnapshotsAreOneSeriesAndRestoreWholeElsewhere(t *testing.T) {
	need.NoRace(t)
	need.Ask(t, need.Btrfs)
	dir := t.TempDir()
	whileMounted(t, dir, newDisk(t, need.Btrfs), func() {
		for _, script := range []string{
			`btrfs subvolume create live && mkdir live/downloads live/library && btrfs property set live/library compression zstd &&
			echo film >live/downloads/a && ln live/downloads/a live/library/a && btrfs subvolume snapshot -r live snapshot`,
			`mv live/library live/films && btrfs subvolume snapshot -r live next && btrfs subvolume delete snapshot && mv next snapshot`,
		} {
			kit.Run(t, exec.Command("sh", "-c", `cd "$0" && `+script, filepath.Join(dir, "disk")))
			if code, said := inAnHour(t, dir+"/indexes", "import", dir+"/db", dir+"/disk/snapshot", "--delete"); code != 0 {
				t.Fatal(said)
			}
		}
	})
	if report := succeeds(t, dir, "forget db --keep-last 1"); !strings.Contains(report, "1 of 2 runs kept") {
		t.Errorf("forget says: %s", report)
	}
	succeeds(t, dir, "export db / restored --preserve all")
	if again := succeeds(t, dir, "export db / restored --preserve all --replace"); !strings.Contains(again, "0 changed, 2 unchanged") {
		t.Errorf("the second export says: %s", again)
	}
	one, errOne := os.Stat(dir + "/restored/downloads/a")
	other, errOther := os.Stat(dir + "/restored/films/a")
	kit.Must(t, errOne, errOther)
	if !os.SameFile(one, other) {
		t.Error("the hard links have become separate files")
	}
}

func TestAPushToADiskThatIsNotMountedIsRefused(t *testing.T) {
	need.NoRace(t)
	need.Ask(t, need.Ext4)
	dir := t.TempDir()
	url := "file://" + dir + "/disk/backups/bucket"
	command := func(args ...string) (int, string) { return inAnHour(t, dir+"/cache", args...) }
	succeeds(t, dir, "create db")
	whileMounted(t, dir, newDisk(t, need.Ext4), func() {
		if code, said := command("push", dir+"/db", url); code != 0 {
			t.Fatal(said)
		}
	})
	code, said := command("push", dir+"/db", url)
	if left, _ := os.ReadDir(dir + "/disk"); code != 1 || len(left) > 0 || !strings.Contains(said, "stardust create") {
		t.Errorf("it has exited with %d, and left %v: %s", code, left, said)
	}
	for _, args := range [][]string{{"create", url}, {"push", dir + "/db", url}} {
		if code, said := command(args...); code != 0 {
			t.Error(said)
		}
	}
}
