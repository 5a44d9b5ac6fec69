package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// What docs/retention.md asks a user to free on a disk that the database has filled, and on one that others have.
const roomAfterTheDatabase, roomAfterOthers = 100 << 10, 250 << 10

// roomOnBtrfs is what it asks for on btrfs, where overwriting needs room too.
const roomOnBtrfs = 4 << 20

// volume is a small file system with a database on it.
type volume struct {
	*testing.T
	kind    string // of the file system
	dir     string
	options *stardust.Options
	db      *stardust.DB
	random  *rand.Rand
	names   int
	ballast []string // the files that leaveFree has made
}

// newVolume mounts a tmpfs, or an image of the file system that kind names.
func newVolume(t *testing.T, seed uint64, kind string) *volume {
	v := &volume{T: t, kind: kind, dir: t.TempDir(), options: withObjects(), random: rand.New(rand.NewPCG(seed, 2))}
	if kind == "tmpfs" {
		kit.Must(t, syscall.Mount("tmpfs", v.dir, "tmpfs", 0, "size=32m"))
	} else {
		image := filepath.Join(need.FastDir(t), "image")
		v.run("truncate", "--size=300M", image) // the least that mkfs.xfs accepts
		v.run("mkfs."+kind, "-q", image)
		v.run("mount", "-o", "loop", image, v.dir)
	}
	t.Cleanup(func() {
		if v.db != nil {
			_ = v.db.Close() // the test has failed, or has closed it
		}
		_ = syscall.Unmount(v.dir, syscall.MNT_DETACH)
	})
	return v
}

func (v *volume) run(command ...string) {
	v.Helper()
	kit.Run(v.T, exec.Command(command[0], command[1:]...))
}

func (v *volume) open() {
	v.Helper()
	db, err := stardust.Open(filepath.Join(v.dir, "db"), v.options)
	kit.Must(v.T, err)
	v.db = db
}

// space returns the volume's used and free bytes.
func (v *volume) space() (used, free int64) {
	if v.kind != "tmpfs" {
		v.run("sync", "--file-system", v.dir)
	}
	var stat syscall.Statfs_t
	kit.Must(v.T, syscall.Statfs(v.dir, &stat))
	page := int64(os.Getpagesize())
	return int64(stat.Blocks-stat.Bfree) * page, int64(stat.Bavail) * page
}

// leaveFree takes or frees space, as other programs would. A tmpfs is resized. Another volume gets or loses whole
// files, since btrfs frees nothing of a file that is merely shortened.
func (v *volume) leaveFree(free int64) {
	used, now := v.space()
	if v.kind == "tmpfs" {
		kit.Must(v.T, syscall.Mount("tmpfs", v.dir, "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", used+free)))
		return
	}
	for ; now < free && len(v.ballast) > 0; _, now = v.space() {
		last := len(v.ballast) - 1
		kit.Must(v.T, os.Remove(v.ballast[last]))
		v.ballast = v.ballast[:last]
	}
	for ; now > free; _, now = v.space() {
		size := max((now-free)/2, min(now-free, 64<<10))
		file, err := os.CreateTemp(v.dir, "ballast")
		if err == nil {
			v.ballast = append(v.ballast, file.Name())
			err = errors.Join(syscall.Fallocate(int(file.Fd()), 0, 0, size), file.Close())
		}
		if errors.Is(err, syscall.ENOSPC) {
			return // the file system keeps the rest for itself
		}
		kit.Must(v.T, err)
	}
}

func isNoSpace(err error) bool {
	failure, ok := errors.AsType[*stardust.Error](err)
	return ok && failure.Code == stardust.CodeNoSpace
}

// write commits so many files with content and attributes of about those sizes, and reports whether they have fit.
func (v *volume) write(files, content, attributes int) bool {
	v.Helper()
	_, err := v.db.Tree().Transact(func(b *stardust.Batch) error {
		for range files {
			v.names++
			text := fmt.Sprintf(`labels [l%d], note "%x"`, v.names%9, noise.Bytes(v.random.Uint64(), v.random.IntN(attributes/2+1)))
			document, err := stardust.Parse([]byte(text), stardust.DUST)
			kit.Must(v.T, err)
			name := fmt.Sprint("/work/", v.random.IntN(2*v.names)) // some are overwritten
			_ = b.Put(name, bytes.NewReader(noise.Bytes(v.random.Uint64(), content)), &stardust.PutOptions{Attributes: document, Parents: true})
		}
		return b.Err()
	})
	if !isNoSpace(err) {
		kit.Must(v.T, err)
	}
	return err == nil
}

// fill works at random until even small writes are refused. Content, tables or the log may be what fills the volume.
func (v *volume) fill() {
	content, attributes := 1<<v.random.IntN(19), 1<<(4+v.random.IntN(9))
	for refusals := 0; refusals < 12; {
		files := max(1, 64>>v.random.IntN(12)>>refusals)
		if !v.write(files, v.random.IntN(content)>>refusals, attributes) {
			refusals++
		}
	}
}

const videos, videoSize = 3, 1 << 20

func (v *volume) storeVideos() {
	for i := range uint64(videos) {
		kit.Must(v.T, errorOf(v.db.Tree().WriteFile(fmt.Sprint("/videos/", i), noise.Bytes(i, videoSize), &stardust.PutOptions{Parents: true})))
	}
}

// mustFreeContent accepts that a compaction has no room to rewrite the tables, since it frees the content first.
func (v *volume) mustFreeContent(err error) {
	v.Helper()
	if err != nil && !(isNoSpace(err) && strings.Contains(err.Error(), "rewrite the tables")) {
		v.Fatal(err)
	}
}

func (v *volume) eraseVideos() {
	v.Helper()
	v.mustFreeContent(errorOf(v.db.Erase(v.Context(), "/videos", nil)))
}

// forgetVideos removes, forgets and compacts. If others have filled the disk, the room may be too little to forget a
// commit that has replaced many files. The manual then advises an erase.
func (v *volume) forgetVideos(othersFill bool) {
	v.Helper()
	kit.Must(v.T, v.db.Tree().Delete("/videos", &stardust.DeleteOptions{Recursive: true}))
	_, err := v.db.Forget(v.Context(), &stardust.ForgetOptions{KeepLast: 1})
	if isNoSpace(err) && othersFill {
		v.eraseVideos()
		return
	}
	kit.Must(v.T, err)
	v.mustFreeContent(errorOf(v.db.Compact(v.Context(), nil)))
}

func TestAFullVolumeIsFreedByTheStepsOfTheManual(t *testing.T) {
	need.Ask(t, need.Mount)
	need.NoRace(t)
	need.Long(t)
	for seed := range need.Seeds(t, 8, 400) {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { fillAndFree(t, seed, "tmpfs") }) {
			return
		}
	}
}

func TestAFullBtrfsOrXFSIsFreedByTheStepsOfTheManual(t *testing.T) {
	need.BeforeRelease(t)
	need.NoRace(t)
	need.Long(t)
	for _, kind := range []need.Thing{need.Btrfs, need.XFS} {
		t.Run(string(kind), func(t *testing.T) {
			need.Ask(t, kind)
			for seed := range need.Seeds(t, 16, 200) {
				if !t.Run(fmt.Sprint(seed), func(t *testing.T) { fillAndFree(t, seed, string(kind)) }) {
					return
				}
			}
		})
	}
}

func fillAndFree(t *testing.T, seed uint64, kind string) {
	v := newVolume(t, seed, kind)
	toss := func() bool { return v.random.IntN(2) == 0 }
	maintains, restarts, othersFill, erases := seed%2 == 0, toss(), toss(), toss()
	isEncrypted := toss()
	isOld := toss() && restarts && kind == "tmpfs"
	v.options = sweepOptions(isEncrypted)
	t.Logf("maintains: %v, restarts: %v, others fill: %v, erases: %v, old: %v", maintains, restarts, othersFill, erases, isOld)
	v.open()
	sealing := access.Engine(v.db).Container.Sealing()
	v.storeVideos()
	stop := func() {}
	if maintains {
		stop = v.maintain()
		defer stop()
	}
	v.leaveFree(100<<10 + v.random.Int64N(1<<(20+v.random.IntN(4))))
	v.fill()
	if restarts {
		stop()
		if err := v.db.Close(); kind != "btrfs" || !isNoSpace(err) { // there, the last checkpoint needs room too
			kit.Must(t, err)
		}
	}
	_, free := v.space()
	if isOld {
		v.leaveFree(1 << 20)
		v.lowerToVersion7(sealing)
	}
	hasReserve := maintains && !restarts
	switch {
	case hasReserve && othersFill:
		v.leaveFree(0)
	case !hasReserve && kind == "btrfs":
		v.leaveFree(roomOnBtrfs)
	case othersFill:
		v.leaveFree(roomAfterOthers)
	case !hasReserve:
		v.leaveFree(free + roomAfterTheDatabase)
	}
	if restarts {
		v.open()
	}
	if erases {
		v.eraseVideos()
	} else {
		v.forgetVideos(othersFill)
	}
	if kind == "btrfs" {
		v.run("btrfs", "filesystem", "defragment", "-czstd", filepath.Join(v.dir, "db"))
		v.space()
	}
	if !v.write(1, videoSize, 0) {
		t.Fatal("there is still no room")
	}
	kit.Must(t, checkClean(v.db), v.db.Close())
}

// lowerToVersion7 gives the closed database the tables that releases 0.4 to 0.10 create.
func (v *volume) lowerToVersion7(sealing *container.Sealing) {
	options := container.Options{}
	if sealing != nil {
		options.Credentials = &seal.Credentials{Key: &sealing.Key}
	}
	c, err := container.Open(filepath.Join(v.dir, "db"), options)
	kit.Must(v.T, err)
	conn, err := sqlite3.Open(c.DSN())
	kit.Must(v.T, err)
	kit.Must(v.T, conn.Exec(`DROP TABLE carried; PRAGMA user_version = 7`), conn.Close(), c.Close())
}

func TestARefusedWriteGivesItsRoomBack(t *testing.T) {
	need.Ask(t, need.Mount)
	need.NoRace(t)
	v := newVolume(t, 0, "tmpfs")
	v.open()
	v.storeVideos()
	v.write(1, 100, 0) // so that the videos leave holes
	v.eraseVideos()
	const free = 2 << 20
	v.leaveFree(free)
	for name, fits := range map[string]func() bool{
		"content in the holes":     func() bool { return v.write(1, 3<<20, 0) },
		"small files in the holes": func() bool { return v.write(1500, 2000, 0) },
		"rows that fit in the log": func() bool { return v.write(400, 0, 6000) },
	} {
		hasFit := fits()
		if _, left := v.space(); hasFit || left < free-16<<10 {
			t.Errorf("%s: written: %v, and %d of %d bytes are still free", name, hasFit, left, free)
		}
	}
	kit.Must(t, checkClean(v.db), v.db.Close())
}

func TestAnEraseOnAFullVolumeNeedsNoRoomForTheCopiesOfSmallFiles(t *testing.T) {
	need.Ask(t, need.Mount)
	need.NoRace(t)
	v := newVolume(t, 0, "tmpfs")
	v.open()
	v.storeVideos()
	const files, size = 110, 2000
	for i := range uint64(files) {
		kit.Must(t, errorOf(v.db.Tree().WriteFile(fmt.Sprint("/small", i), noise.Bytes(i, size), nil)))
	}
	kit.Must(t, errorOf(access.Engine(v.db).Catalog.WithEmptyWAL(t.Context(), func() error { return nil })))
	v.leaveFree(0)
	kit.Must(t, v.db.Close()) // which has no room to delete the copies either
	v.leaveFree(files * size * 3 / 4)
	v.open()
	v.eraseVideos()
	kit.Must(t, checkClean(v.db), v.db.Close())
}

func TestAForgetOnAFullVolumeTakesSmallerSteps(t *testing.T) {
	need.Ask(t, need.Mount)
	need.NoRace(t)
	v := newVolume(t, 0, "tmpfs")
	v.open()
	for range 150 {
		v.write(1, 0, 30_000)
		kit.Must(t, v.db.Tree().Delete("/work", &stardust.DeleteOptions{Recursive: true}))
	}
	kit.Must(t, v.db.Close())
	v.leaveFree(400 << 10)
	v.open()
	report, err := v.db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	kit.Must(t, err, checkClean(v.db), v.db.Close())
	if report.Forgotten != 299 || report.Versions != 300 {
		t.Errorf("the report is %+v", report)
	}
}

// maintain runs Maintain, and waits for its reserve.
func (v *volume) maintain() (stop func()) {
	ctx, cancel := context.WithCancel(v.Context())
	done := make(chan struct{})
	db := v.db
	go func() {
		defer close(done)
		_ = (*core.DB)(db).Maintain(ctx, nil) // it ends with ctx or the database
	}()
	access.Engine(db).ReserveDiskSpace()
	return func() {
		cancel()
		<-done
	}
}
