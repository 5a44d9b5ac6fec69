//go:build linux

package mount

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// The same random steps run on a mount and on a local disk. After each, the same fields of stat must have moved on both.
func TestStatMovesExactlyWhereItDoesOnALocalDisk(t *testing.T) {
	need.Ask(t, need.FUSE)
	for seed := range need.Seeds(t, 4, 200) {
		isRight := t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &statModel{fixture: mounted(t, nil), local: t.TempDir(), random: rand.New(rand.NewPCG(seed, 0))}
			m.both(func(root string) error { return os.MkdirAll(root+"/app/sub", 0o755) })
			defer m.closeHeld()
			for range 100 {
				m.step()
			}
		})
		if !isRight {
			return
		}
	}
}

var (
	modelFiles       = []string{"app/a", "app/b", "app/sub/c"}
	modelDirectories = []string{"app", "app/sub"}
	// modelTime is older than all writes. It is the only time that steps set, so that they often set the stored one.
	modelTime = time.Unix(1_000_000_000, 0)
)

type statModel struct {
	*fixture
	local  string
	random *rand.Rand
	writes int
	// held has the descriptors of a file that stays open for writing, on both sides.
	held     []*os.File
	heldName string
	readName string // a file that is open for reading on the mount
}

// step takes one random step, if that is possible.
func (m *statModel) step() {
	name, other := modelFiles[m.random.IntN(len(modelFiles))], modelFiles[m.random.IntN(len(modelFiles))]
	_, err := os.Stat(m.local + "/" + name)
	steps := map[string]func(string){"write": m.write, "put": m.putUntimed, "open": m.hold}
	if name == m.heldName {
		steps = map[string]func(string){"close": m.close, "fsync": m.fsync, "append": m.append, "chmod": m.chmod}
	} else if err == nil {
		maps.Copy(steps, map[string]func(string){
			"chmod": m.chmod, "touch": m.touch, "label": m.label, "patch of the mode": m.patchMode, "rm": m.unlink,
			"merge": m.merge, "undo": m.undo, "restore": m.restore,
		})
		if other != name && other != m.heldName {
			steps["mv"] = func(string) { m.rename(name, other) }
		}
	}
	steps["touch of its directory"] = func(string) { m.touch(filepath.Dir(name)) }
	if m.held == nil {
		steps["remount"] = func(string) { m.remount() }
	}
	what := slices.Sorted(maps.Keys(steps))[m.random.IntN(len(steps))]
	m.t.Log(what, name)
	steps[what](name)
}

// compare makes a change, which must move the same fields on both sides. from says where it moves a file from.
func (m *statModel) compare(from map[string]string, change func()) {
	m.t.Helper()
	open := map[string]bool{m.heldName: true, m.readName: true}
	delete(open, "")
	for len(m.mount.shared.allFiles()) > len(open) {
		runtime.Gosched() // the kernel releases a file after its close has returned
	}
	mountBefore, localBefore := m.statAll(m.dir), m.statAll(m.local)
	m.awaitLocalTick()
	change()
	mountAfter := m.statAll(m.dir)
	for name, local := range m.statAll(m.local) {
		was := name
		if from[name] != "" {
			was = from[name]
		}
		got, want := movedFields(mountBefore[was], mountAfter[name]), movedFields(localBefore[was], local)
		if got != want {
			m.t.Fatalf("%s: the mount has moved %+v, and the disk %+v", name, got, want)
		}
	}
}

type moved struct{ number, mode, size, modified, changed bool }

func movedFields(a, b syscall.Stat_t) moved {
	isFile := b.Mode&syscall.S_IFMT == syscall.S_IFREG
	return moved{a.Ino != b.Ino, a.Mode != b.Mode, isFile && a.Size != b.Size, a.Mtim != b.Mtim, a.Ctim != b.Ctim}
}

func (m *statModel) statAll(root string) map[string]syscall.Stat_t {
	all := make(map[string]syscall.Stat_t)
	for _, name := range slices.Concat(modelFiles, modelDirectories) {
		var s syscall.Stat_t
		if syscall.Lstat(root+"/"+name, &s) == nil {
			all[name] = s
		}
	}
	return all
}

// awaitLocalTick returns once the disk's coarse clock has passed the present, so that the next change moves a time.
func (m *statModel) awaitLocalTick() {
	for now := time.Now(); ; {
		probe, err := os.CreateTemp(m.local, "probe")
		kit.Must(m.t, err)
		info, err := probe.Stat()
		kit.Must(m.t, err, probe.Close(), os.Remove(probe.Name()))
		if info.ModTime().After(now) {
			return
		}
	}
}

// both does the same on the mount and on the disk.
func (m *statModel) both(do func(root string) error) {
	m.t.Helper()
	kit.Must(m.t, do(m.dir), do(m.local))
}

// newContent returns a line that no file has, not even after appends: a put of equal content changes nothing.
func (m *statModel) newContent() []byte {
	m.writes++
	return fmt.Appendln(nil, m.writes)
}

func (m *statModel) write(name string) {
	content := m.newContent()
	m.compare(nil, func() { m.both(func(root string) error { return os.WriteFile(root+"/"+name, content, 0o644) }) })
}

func (m *statModel) otherMode(name string) os.FileMode {
	return os.FileMode(m.statAll(m.local)[name].Mode&0o777) ^ 0o100
}

func (m *statModel) chmod(name string) {
	mode := m.otherMode(name)
	m.compare(nil, func() { m.both(func(root string) error { return os.Chmod(root+"/"+name, mode) }) })
}

func (m *statModel) touch(name string) {
	if int64(m.statAll(m.local)[name].Mtim.Sec) != modelTime.Unix() { //nolint:unconvert // it has 32 bits on some systems
		m.compare(nil, func() { m.both(func(root string) error { return os.Chtimes(root+"/"+name, modelTime, modelTime) }) })
	}
}

func (m *statModel) unlink(name string) {
	m.compare(nil, func() { m.both(func(root string) error { return os.Remove(root + "/" + name) }) })
}

func (m *statModel) rename(from, to string) {
	m.compare(map[string]string{to: from}, func() { m.both(func(root string) error { return os.Rename(root+"/"+from, root+"/"+to) }) })
}

func (m *statModel) hold(name string) {
	m.close("")
	m.compare(nil, func() {
		m.heldName = name
		m.both(func(root string) error {
			file, err := os.OpenFile(root+"/"+name, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
			m.held = append(m.held, file)
			return err
		})
	})
	m.append(name)
}

func (m *statModel) append(string) {
	content := m.newContent()
	m.compare(nil, func() {
		for _, file := range m.held {
			_, err := file.Write(content)
			kit.Must(m.t, err)
		}
	})
}

func (m *statModel) fsync(string) { m.compare(nil, func() { kit.Must(m.t, m.held[0].Sync()) }) }

func (m *statModel) close(string) { m.compare(nil, m.closeHeld) }

func (m *statModel) closeHeld() {
	for _, file := range m.held {
		kit.Must(m.t, file.Close())
	}
	m.held, m.heldName = nil, ""
}

// remount may move inode numbers and change times, but nothing else.
func (m *statModel) remount() {
	before := m.statAll(m.dir)
	m.stop()
	m.start(nil)
	for name, after := range m.statAll(m.dir) {
		if got := movedFields(before[name], after); got.mode || got.size || got.modified {
			m.t.Fatalf("%s: a new mount has moved %+v", name, got)
		}
	}
}

// The other steps are commands. The disk gets what a program there would do for the same result.

// replace runs a command that gives a file some content.
func (m *statModel) replace(name string, content []byte, command func() error) {
	m.t.Helper()
	m.compare(nil, func() { kit.Must(m.t, command(), os.WriteFile(m.local+"/"+name, content, 0o644)) })
	info, err := os.Stat(m.path(name))
	kit.Must(m.t, err)
	committed, err := (*core.DB)(m.db).RevisionTime(m.revision())
	if err != nil || !info.ModTime().Equal(committed) {
		m.t.Fatalf("%s has the time %v, and its commit %v, %v", name, info.ModTime(), committed, err)
	}
}

func (m *statModel) putUntimed(name string) {
	content := m.newContent()
	m.replace(name, content, func() error { _, err := m.db.Tree().WriteFile(name, content, nil); return err })
}

func (m *statModel) patch(name, patch string, localMode os.FileMode) {
	m.compare(nil, func() {
		m.patchWith(name, patch)
		kit.Must(m.t, os.Chmod(m.local+"/"+name, localMode))
	})
}

// label corresponds to a chmod that keeps the mode, which moves only the change time, as an extended attribute would.
func (m *statModel) label(name string) {
	m.patch(name, `{"label": "x"}`, m.otherMode(name)^0o100)
	m.patch(name, `{"label": null}`, m.otherMode(name)^0o100) // or else a rename and a removal could pass it on, as in a save
}

// patchMode changes the mode of a file that is open for reading.
func (m *statModel) patchMode(name string) {
	reader, err := os.Open(m.path(name))
	kit.Must(m.t, err)
	defer reader.Close()
	m.readName = name
	defer func() { m.readName = "" }()
	m.patch(name, fmt.Sprintf(`{"stardust/file": {"mode": "%04o"}}`, m.otherMode(name)), m.otherMode(name))
}

func (m *statModel) merge(name string) {
	content, branch := m.newContent(), fmt.Sprint("try", m.writes)
	_, errBranch := history.Branch(m.t.Context(), m.db, "app", branch, "")
	file := &stardust.FileAttributes{HasMode: true, Mode: m.otherMode(name) ^ 0o100, ModTime: modelTime}
	_, err := m.db.Tree().WriteFile(branch+name[len("app"):], content, &stardust.PutOptions{File: file})
	kit.Must(m.t, errBranch, err)
	m.replace(name, content, func() error {
		_, err := history.Merge(m.t.Context(), m.db, branch, "app", history.MergeOptions{})
		return err
	})
}

func (m *statModel) undo(name string) {
	content := []byte(m.content(name))
	m.write(name)
	m.replace(name, content, func() error { return kit.ErrorOf(history.TakeBack(m.t.Context(), m.db, m.revision(), nil)) })
}

func (m *statModel) restore(name string) {
	content, revision := []byte(m.content(name)), m.revision()
	m.write(name)
	m.replace(name, content, func() error { _, err := history.Restore(m.t.Context(), m.db, revision, name, name); return err })
}
