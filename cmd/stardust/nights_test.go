package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/base/fileurl"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// TestOrdinaryNightsRestoreExactly runs nightly jobs through the command line: backups, purges, forgets and gc. A
// machine's last backups and its tagged ones must restore exactly, less what was purged. The advice of each refusal is
// followed, and must work. No attribute and no file of an excluded folder may get lost.
func TestOrdinaryNightsRestoreExactly(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.NotOnWindows(t, "XDG_CACHE_HOME gives each machine its cache")
	for _, form := range []struct {
		name string
		play func(*nights)
	}{
		{"by URL", (*nights).byURL},
		{"the bucket goes back", (*nights).bucketGoesBack},
		{"two copies", (*nights).twoCopies},
		{"in turns", (*nights).inTurns},
		{"the file goes back", (*nights).fileGoesBack},
	} {
		t.Run(form.name, func(t *testing.T) {
			for seed := range need.Seeds(t, 2, 40) {
				t.Run(fmt.Sprint(seed), func(t *testing.T) { form.play(newNights(t, seed)) })
			}
		})
	}
}

const nightCount, keptBackups = 9, 2

// nights is one history. Its machines are called A and B, and C only looks.
type nights struct {
	*testing.T
	random   *rand.Rand
	dir, url string
	began    time.Time
	trace    []string
	writes   int
	backups  []*nightlyBackup
	secrets  []string // that were purged
	purged   []string // their names, and that of the trash
	// scans has, by machine, the names of the files in its excluded folder. Each is also an attribute of its diary.
	scans map[string][]string
}

type nightlyBackup struct {
	name, machine string
	files         map[string]string
	isTagged      bool
}

func newNights(t *testing.T, seed uint64) *nights {
	n := &nights{T: t, random: rand.New(rand.NewPCG(seed, 93)), dir: need.FastDir(t), began: time.Now().UTC().Truncate(24 * time.Hour)}
	n.url, n.scans = n.bucket("bucket"), make(map[string][]string)
	for i := range 8 {
		n.write([]string{"A", "B"}[i%2], fmt.Sprint("docs/f", i/2), "")
	}
	return n
}

func (n *nights) failf(format string, args ...any) {
	n.Helper()
	n.Fatal(strings.ReplaceAll(strings.Join(n.trace, "\n")+"\n"+fmt.Sprintf(format, args...), n.dir, ""))
}

func (n *nights) must(err error) {
	n.Helper()
	if err != nil {
		n.failf("%v", err)
	}
}

func (n *nights) in(names ...string) string { return filepath.Join(n.dir, path.Join(names...)) }

func (n *nights) chance(percent int) bool { return n.random.IntN(100) < percent }

func (n *nights) bucket(name string) string {
	n.must(os.Mkdir(n.in(name), 0o700))
	return fileurl.Of(n.in(name), "").String()
}

// write gives a file new content, and a time that no other has.
func (n *nights) write(machine, name, secret string) {
	n.writes++
	at, when := n.in(machine, name), time.Unix(int64(n.writes), 0)
	n.must(os.MkdirAll(filepath.Dir(at), 0o700))
	n.must(os.WriteFile(at, slices.Concat(noise.Bytes(uint64(n.writes), 3000), []byte(secret), noise.Bytes(n.random.Uint64(), 300)), 0o600))
	n.must(os.Chtimes(at, when, when))
}

func (n *nights) read(top string) map[string]string {
	files := make(map[string]string)
	n.must(fs.WalkDir(os.DirFS(n.in(top)), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(n.in(top, name))
		files[name] = string(data)
		return err
	}))
	return files
}

// try runs a command on a machine, and returns its exit code and what it printed.
func (n *nights) try(machine string, args ...string) (code int, stdout, stderr string) {
	n.Setenv("HOME", n.in("cache"+machine))
	n.Setenv("XDG_CACHE_HOME", n.in("cache"+machine))
	var out, said bytes.Buffer
	e := cli.NewEnv()
	e.Out, e.Err = bufio.NewWriter(&out), &said
	code = run(n.Context(), e, args)
	if args[0] != "log" {
		n.trace = append(n.trace, strings.TrimSpace(fmt.Sprintln(machine, args, "\n   ", out.String()+said.String())))
	}
	return code, out.String(), said.String()
}

func (n *nights) do(machine string, args ...string) string {
	n.Helper()
	code, stdout, _ := n.try(machine, args...)
	if code != 0 {
		n.failf("stuck: exit code %d", code)
	}
	return stdout
}

// work changes some files, as a day does.
func (n *nights) work(machine string) {
	n.write(machine, "diary", "")
	for range n.random.IntN(3) {
		names := slices.Sorted(maps.Keys(n.read(machine)))
		name := names[n.random.IntN(len(names))]
		switch what := n.random.IntN(6); {
		case what == 0:
			n.write(machine, fmt.Sprint("docs/n", n.writes), "")
		case what == 1:
			key := fmt.Sprint("key", n.writes)
			n.write(machine, key, "SECRET-"+key+"-")
		case !strings.Contains(name, "/"):
		case what == 2:
			n.write(machine, name, "")
		case what == 3:
			n.must(os.Remove(n.in(machine, name)))
		default:
			to := map[string]string{"docs": ".Trash", ".Trash": "docs"}[path.Dir(name)]
			n.must(os.MkdirAll(n.in(machine, to), 0o700))
			n.must(os.Rename(n.in(machine, name), n.in(machine, to, path.Base(name))))
			n.trace = append(n.trace, fmt.Sprintln(machine, "moves", name))
		}
	}
}

func (n *nights) backUp(machine, db string, night int) {
	n.work(machine)
	b := &nightlyBackup{name: fmt.Sprint(machine, night), machine: machine, files: n.read(machine), isTagged: n.chance(15)}
	when := n.began.AddDate(0, 0, night-40).Add(time.Duration(machine[0]-'A') * time.Minute)
	args := []string{"import", db, n.in(machine), "/" + machine, "--delete", "--host", machine, "-m", b.name, "--time", when.Format(time.RFC3339)}
	args = append(args, "--exclude", "/scans")
	if night > 0 && n.writes%2 == 0 {
		n.scan(machine, db, b.name)
	}
	if b.isTagged {
		args = append(args, "--tag", b.name)
	}
	n.do(machine, args...)
	n.backups = append(n.backups, b)
}

// scan does the work of a program beside the backups.
func (n *nights) scan(machine, db, name string) {
	n.do(machine, "mkdir", db, "-p", "/"+machine+"/scans")
	n.do(machine, "cp", db, "/"+machine+"/diary", "/"+machine+"/scans/"+name)
	n.do(machine, "patch", db, "/"+machine+"/diary", fmt.Sprintf(`{%q: true}`, name))
	n.scans[machine] = append(n.scans[machine], name)
}

func (n *nights) mustHaveScans(db, machine string) {
	for _, name := range n.scans[machine] {
		n.do("C", "stat", db, "/"+machine+"/scans/"+name)
		if !strings.Contains(n.do("C", "find", db, "--where", name+"=true"), machine+"/diary") {
			n.failf("wrong: the diary has lost the attribute %s", name)
		}
	}
}

func (n *nights) backupsOf(machine string) []*nightlyBackup {
	return slices.DeleteFunc(slices.Clone(n.backups), func(b *nightlyBackup) bool { return b.machine != machine })
}

func (n *nights) forget(machine, db string) {
	count := fmt.Sprint(keptBackups)
	rule := [][]string{{"--keep-daily", count}, {"--keep-last", count}, {"--in", "/" + machine, "--keep-daily", count}}[n.random.IntN(3)]
	if n.chance(50) {
		rule = append(rule, "--compact")
	}
	n.do(machine, append([]string{"forget", db}, rule...)...)
}

// mayPurge sometimes purges the trash or a key.
func (n *nights) mayPurge(machine, db string) {
	var tops []string
	for _, name := range slices.Sorted(maps.Keys(n.read(machine))) {
		top, _, _ := strings.Cut(name, "/")
		if top == ".Trash" || strings.HasPrefix(top, "key") {
			tops = append(tops, top)
		}
	}
	if len(tops) == 0 || !n.chance(30) {
		return
	}
	top := tops[n.random.IntN(len(tops))]
	code, _, said := n.try(machine, "forget", db, "--path", "/"+machine+"/"+top, "--compact")
	// A file in the trash has earlier versions where it came from. A replay leaves the diverged file, and the cache keeps lost commits.
	mayStay := top == ".Trash" || strings.Contains(said, "was set aside") || strings.Contains(said, "the cache has a copy")
	if code != 0 && (!mayStay || !strings.Contains(said, "the purge is done, but some of the data ")) {
		n.failf("stuck: exit code %d", code)
	}
	n.drop(machine, top, n.backupsOf(machine))
	n.purged = append(n.purged, top)
	if top != ".Trash" {
		n.secrets = append(n.secrets, "SECRET-"+top+"-")
	}
}

// drop takes a purged name out of a machine's directory, and out of what some backups must restore.
func (n *nights) drop(machine, top string, backups []*nightlyBackup) {
	n.must(os.RemoveAll(n.in(machine, top)))
	for _, b := range backups {
		maps.DeleteFunc(b.files, func(name, _ string) bool { return strings.HasPrefix(name+"/", top+"/") })
	}
}

func (n *nights) mayCollect(machine string) {
	if n.chance(40) {
		n.do(machine, "gc", n.url, "--keep", []string{"24h", "0", "0"}[n.random.IntN(3)])
	}
}

// mustRestore lets a machine restore the backups that retention has kept of some machines.
func (n *nights) mustRestore(by, db string, machines ...string) {
	revisions := make(map[string]int64)
	for line := range strings.Lines(n.do(by, "log", db, "--json")) {
		var entry struct {
			Message   string
			Revision  int64
			Forgotten bool
			Run       stardust.Run
		}
		n.must(json.Unmarshal([]byte(line), &entry))
		if entry.Run.Finished && !entry.Forgotten {
			revisions[entry.Message] = entry.Revision
		}
	}
	for _, machine := range machines {
		all := n.backupsOf(machine)
		for i, b := range all {
			if b.isTagged {
				n.mustExport(by, db, b, "--at", b.name)
			} else if i >= len(all)-keptBackups {
				n.mustExport(by, db, b, "--at", fmt.Sprint(revisions[b.name]))
			}
		}
		n.mustExport(by, db, all[len(all)-1])
	}
}

func (n *nights) mustExport(by, db string, b *nightlyBackup, flags ...string) {
	n.must(os.RemoveAll(n.in("out")))
	n.do(by, append([]string{"export", db, "/" + b.machine, n.in("out"), "--exclude", "/scans"}, flags...)...)
	got := n.read("out")
	if !maps.Equal(got, b.files) {
		n.failf("wrong: backup %s restores %v, want %v, or other content", b.name, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(b.files)))
	}
}

// finish looks at a bucket from a new machine.
func (n *nights) finish(name string, machines ...string) {
	url := fileurl.Of(n.in(name), "").String()
	n.do("C", "gc", url, "--keep", "0")
	n.do("C", "check", url, "--read")
	n.mustRestore("C", url, machines...)
	for _, machine := range machines {
		n.mustHaveScans(url, machine)
	}
	for object, data := range n.read(name) {
		if slices.ContainsFunc(n.secrets, func(secret string) bool { return strings.Contains(data, secret) }) {
			n.failf("wrong: %s/%s has a purged secret", name, object)
		}
	}
}

// exchange runs a push or a pull, and follows the advice of a refusal.
func (n *nights) exchange(command, machine, db string) {
	code, _, said := n.try(machine, command, db, n.url)
	switch {
	case code == 0:
		return
	case strings.Contains(said, "--replay"):
		n.do(machine, "pull", db, n.url, "--replay")
		n.must(os.Remove(db + ".diverged"))
	default:
		n.do(machine, "pull", db, n.url)
	}
	n.do(machine, command, db, n.url)
}

// byURL has two machines import into their own directories of one bucket.
func (n *nights) byURL() {
	n.do("A", "create", n.url)
	for night := range nightCount {
		for _, machine := range []string{"A", "B"} {
			if night > 0 && n.chance(25) {
				continue
			}
			if n.chance(7) {
				n.must(os.RemoveAll(n.in("cache" + machine)))
			}
			n.backUp(machine, n.url, night)
			n.mayPurge(machine, n.url)
			if n.chance(60) {
				n.forget(machine, n.url)
			}
			n.mayCollect(machine)
		}
	}
	n.finish("bucket", "A", "B")
}

// bucketGoesBack is byURL with a bucket that loses a night or two, which both machines repair.
func (n *nights) bucketGoesBack() {
	n.do("A", "create", n.url)
	saved := n.random.IntN(3)
	lost := saved + 1 + n.random.IntN(2)
	noticed := lost + n.random.IntN(3)
	for night := range noticed + 2 {
		for _, machine := range []string{"A", "B"} {
			if night > 0 && n.chance(20) {
				continue
			}
			n.backUp(machine, n.url, night)
			if night <= saved || night > lost { // a repair repeats no purge
				n.mayPurge(machine, n.url)
			}
			if n.chance(60) {
				n.forget(machine, n.url)
			}
		}
		if night == saved {
			n.must(os.CopyFS(n.in("saved"), os.DirFS(n.in("bucket"))))
		}
		if night == lost {
			n.putBack("saved", "bucket")
		}
		if night == noticed {
			n.repair()
		}
	}
	n.finish("bucket", "A", "B")
}

func (n *nights) putBack(copied, name string) {
	n.trace = append(n.trace, name+" goes back")
	n.must(os.RemoveAll(n.in(name)))
	n.must(os.Rename(n.in(copied), n.in(name)))
}

// repair runs a repair on both machines. The first may need content from the second, and then says to run it again.
func (n *nights) repair() {
	machines := [][]string{{"A", "B"}, {"B", "A"}}[n.random.IntN(2)]
	again := slices.DeleteFunc(machines, func(machine string) bool {
		code, _, _ := n.try(machine, "check", "--repair", n.url)
		return code == 0
	})
	for _, machine := range again {
		n.do(machine, "check", "--repair", n.url)
	}
	n.mustRestore("C", n.url, "A", "B")
}

// twoCopies has one file that is pushed to a bucket each night, and to a second remote now and then. Sometimes
// the disk dies, and the machine goes on with a clone. Nobody else writes, so no push may be refused.
func (n *nights) twoCopies() {
	db, second := n.in("a.db"), []string{n.in("usb.db"), n.bucket("second")}[n.random.IntN(2)]
	for night := range nightCount {
		n.backUp("A", db, night)
		n.mayPurge("A", db)
		n.forget("A", db)
		n.do("A", "push", db, n.url)
		n.mayCollect("A")
		if night == 1 || n.chance(30) {
			n.do("A", "push", db, second)
		}
		if n.chance(20) {
			n.must(os.RemoveAll(n.in("cacheA")))
			n.must(os.Remove(db))
			n.do("A", "clone", n.url, db)
		}
	}
	n.do("A", "push", db, second)
	n.finish("bucket", "A")
	n.mustRestore("C", second, "A")
	if second != n.in("usb.db") {
		n.finish("second", "A")
	}
}

// inTurns has two machines with a file each, which share a bucket. Sometimes one is offline.
func (n *nights) inTurns() {
	n.do("A", "create", n.in("A.db"))
	n.do("A", "push", n.in("A.db"), n.url)
	n.do("B", "clone", n.url, n.in("B.db"))
	awayUntil := make(map[string]int)
	for night := range nightCount {
		for _, machine := range []string{"A", "B"} {
			db := n.in(machine + ".db")
			if awayUntil[machine] <= night && n.chance(25) {
				awayUntil[machine] = night + 1 + n.random.IntN(3)
			}
			isOnline := awayUntil[machine] <= night
			if isOnline {
				n.exchange("pull", machine, db)
			}
			n.backUp(machine, db, night)
			n.mayPurge(machine, db)
			if n.chance(70) {
				n.forget(machine, db)
			}
			n.mustRestore(machine, db, machine)
			if isOnline {
				n.exchange("push", machine, db)
				n.mayCollect(machine)
			}
		}
	}
	n.exchange("push", "A", n.in("A.db"))
	n.exchange("push", "B", n.in("B.db"))
	n.finish("bucket", "A", "B")
}

// fileGoesBack has a virtual machine that returns to a snapshot now and then, with its files and its database.
func (n *nights) fileGoesBack() {
	db := n.in("a.db")
	returnsAt, purgedBefore := -1, 0
	for night := range nightCount {
		returns := night == returnsAt
		if returns {
			n.putBack("saved.db", "a.db")
			n.putBack("saved", "A")
		}
		n.backUp("A", db, night)
		if returns { // the replay leaves out what the bucket has purged since the snapshot
			for _, top := range n.purged[purgedBefore:] {
				n.drop("A", top, n.backups[len(n.backups)-1:])
			}
		} else {
			n.mayPurge("A", db)
		}
		n.forget("A", db)
		n.exchange("push", "A", db)
		n.mustRestore("A", db, "A")
		n.mayCollect("A")
		if night >= returnsAt && n.chance(60) {
			n.do("A", "backup", db, n.in("saved.db"))
			n.must(os.CopyFS(n.in("saved"), os.DirFS(n.in("A"))))
			returnsAt, purgedBefore = night+2+n.random.IntN(2), len(n.purged)
		}
	}
	n.finish("bucket", "A")
}
