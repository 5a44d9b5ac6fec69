package slatedb_test

import (
	"cmp"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/slatenode"
	"github.com/stardustdb/stardust/objectstore"
)

// encodedName has bytes that SlateDB encodes, so its SSTs lie elsewhere in 0.19 than in 0.18.
const encodedName = "tenants/bücher~eu"

var encodedRoot = slateformat.RootOf(encodedName)

// crates is a rig with the worker that has SlateDB 0.18 and 0.19.
type crates struct {
	*rig
	worker string
}

func TestTheNewestReleasesOfSlateDB(t *testing.T) {
	need.BeforeRelease(t) // it compiles SlateDB twice
	need.Ask(t, need.Cargo, need.Versitygw)
	target, err := filepath.Abs(cmp.Or(os.Getenv("CARGO_TARGET_DIR"), "../../bin/_cargo"))
	kit.Must(t, err)
	build := exec.CommandContext(t.Context(), "cargo", "build", "--locked", "--manifest-path", "worker/Cargo.toml", "--target-dir", target)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", build, err, out)
	}
	program := peertest.Program(t)
	for name, run := range map[string]func(crates){
		"a compaction":                crates.compaction,
		"a clone that detaches":       crates.detach,
		"an upgrade that moves SSTs":  func(c crates) { c.upgrade(true) },
		"an upgrade that copies SSTs": func(c crates) { c.upgrade(false) },
		"an upgrade of a plain name":  crates.plainUpgrade,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(crates{newRig(t, program, s3test.Start(t, nil)), filepath.Join(target, "debug", "slatedb-worker")})
		})
	}
}

// start starts a release of SlateDB whose endpoint is a sidecar, with further variables.
func (c crates) start(release string, s *sidecar, env ...string) *worker {
	c.Helper()
	return startWorker(c.T, &slatenode.Options{
		Command: []string{c.worker, release}, Env: env, Endpoint: s.endpoint(), Access: sidecarAccess, Secret: sidecarSecret,
	})
}

// tenants starts a sidecar for all databases under tenants/.
func (c crates) tenants() *sidecar {
	c.Helper()
	return c.sidecar("--policy", "slatedb", "--root", "tenants/*", "--compactions-poll", "300ms")
}

// standby starts a sidecar that follows one database without a client.
func (c crates) standby(name string) *sidecar {
	c.Helper()
	return c.sidecar("--policy", "slatedb", "--root", name, "--compactions-poll", "300ms", "--scan-interval", "2s")
}

// compactingSettings are smallSettings under which a compaction's inputs soon have no checkpoint.
func compactingSettings() args {
	settings := smallSettings()
	settings["compactor_options.checkpoint_lifetime"] = "2s"
	settings["garbage_collector_options"].(args)["detach_options"] = args{"interval": "300ms"}
	return settings
}

// wantCopies waits until sidecars are warm, and have just the SSTs of a database's newest manifest, under an SST root.
func (c crates) wantCopies(root, sstRoot objectstore.Path, sidecars ...*sidecar) {
	c.Helper()
	for _, s := range sidecars {
		eventually(c.T, "the copies are the live SSTs under "+string(sstRoot), func() bool {
			var want []string
			for _, id := range c.manifest(root).SSTs() {
				want = append(want, string(slateformat.SSTPath(sstRoot, id)))
			}
			return len(want) > 0 && slices.Equal(slices.Sorted(maps.Keys(s.localObjects())), want) && s.counters().State == "warm"
		})
	}
}

// wantInspected checks that the commands find the SSTs of a database under an SST root, by its URL and by --root.
func (c crates) wantInspected(name string, sstRoot objectstore.Path) {
	c.Helper()
	for _, where := range [][]string{{c.url(name)}, {c.url(""), "--root", name}} {
		out := c.run(append([]string{"slatedb", "du", "--json"}, where...)...)
		if !strings.Contains(out, `"missing":[]`) || strings.Contains(out, `"live":{"objects":0,`) {
			c.Errorf("du %q: %s", where, out)
		}
	}
	if out := c.run("slatedb", "ssts", c.url(""), "--root", name); !strings.HasPrefix(out, string(sstRoot)+"/compacted/") {
		c.Errorf("ssts: %s", out)
	}
}

func (c crates) compaction() {
	s, standby := c.tenants(), c.standby(encodedName)
	w := c.start("0.19", s, "MIRROR_DIR="+s.dir)
	w.open(encodedName, compactingSettings()).write(0, rows, 1).write(0, rows, 2)
	eventually(c.T, "the SSTs are compacted", func() bool { return len(c.manifest(encodedRoot).Root.SortedRuns) > 0 })
	c.wantCopies(encodedRoot, encodedRoot, s, standby)
	w.shutdown() // its collector deletes SSTs sooner than a slow scan ends
	w.open(encodedName, quietSettings()).wantRows(rows, 2).shutdown()
	if w.do("local_reads", nil).Count == 0 {
		c.Error("the crate has read no copy")
	}
	c.wantInspected(encodedName, encodedRoot)

	fresh := c.tenants()
	c.start("0.19", fresh).open(encodedName, quietSettings()).wantRows(rows, 2).shutdown()
	fresh.wantLocalReads()
	c.run("mirror", "verify", "--upstream", c.url(""), "--dir", fresh.dir, "--compare")
}

func (c crates) detach() {
	const name = "tenants/klön~1"
	root := slateformat.RootOf(name)
	w := c.start("0.19", c.tenants())
	w.open(encodedName, quietSettings()).write(0, 100, 1).shutdown()
	w.do("clone", at(name, args{"parents": args{encodedName: nil}}))

	s := c.standby(name) // the parent is not among its roots
	c.wantCopies(root, encodedRoot, s)
	borrowed := `"external":{"objects":` + strconv.Itoa(len(c.manifest(root).SSTs())) + ","
	if out := c.run("slatedb", "du", "--json", c.url(""), "--root", name); !strings.Contains(out, borrowed) {
		c.Errorf("du: %s", out)
	}
	final := c.manifest(root).ExternalDBs[0].FinalCheckpointID
	w = c.start("0.19", s).open(name, compactingSettings()).wantRows(100, 1)
	s.wantLocalReads()
	w.write(0, rows, 2)
	eventually(c.T, "the clone is detached", func() bool { return len(c.manifest(root).ExternalDBs) == 0 })
	if slices.ContainsFunc(c.manifest(encodedRoot).Checkpoints, func(k slateformat.Checkpoint) bool { return k.ID == final }) {
		c.Error("the parent still has the clone's checkpoint")
	}
	c.wantCopies(root, root, s)
	w.shutdown() // its collector deletes SSTs sooner than a slow scan ends
	w.open(name, quietSettings()).wantRows(rows, 2).shutdown()
}

// upgrade takes a database from 0.18 to 0.19 as docs/mirror.md says, while its sidecars run.
func (c crates) upgrade(deletesOriginals bool) {
	twice := slateformat.EncodedTwice(encodedRoot)
	s, standby := c.tenants(), c.standby(encodedName)
	c.start("0.18", s).open(encodedName, quietSettings()).write(0, rows, 1).wantRows(rows, 1).shutdown()
	c.wantCopies(encodedRoot, twice, s, standby)
	s.wantLocalReads()
	c.wantInspected(encodedName, twice)

	for meta, err := range c.store.List(c.Context(), &objectstore.ListOptions{Prefix: string(twice) + "/"}) {
		c.must(err)
		c.must(c.store.Copy(c.Context(), meta.Path, encodedRoot+meta.Path[len(twice):], nil))
		if deletesOriginals {
			c.must(c.store.Delete(c.Context(), meta.Path))
		}
	}
	w := c.start("0.19", s).open(encodedName, quietSettings()).wantRows(rows, 1)
	if deletesOriginals {
		s.wantLocalReads()
	}
	c.wantCopies(encodedRoot, encodedRoot, s)
	w.write(0, rows, 2).wantRows(rows, 2).shutdown()
	c.wantCopies(encodedRoot, encodedRoot, s, standby)
	c.wantInspected(encodedName, encodedRoot)
}

func (c crates) plainUpgrade() {
	s := c.sidecar()
	c.start("0.18", s, "MIRROR_DIR="+s.dir).open("db", quietSettings()).write(0, rows, 1).wantRows(rows, 1).shutdown()
	c.start("0.19", s).open("db", quietSettings()).wantRows(rows, 1).write(0, rows, 2).wantRows(rows, 2).shutdown()
	s.wantLocalReads()
	c.wantCopies("db", "db", s)
}
