package slatedb_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
)

// tenantRowSize is the length of the values. It is small since every byte costs the worker time.
const tenantRowSize = 50

// tenant is the model of a database: it has the rows [0, rows) of a generation, which no other tenant writes.
type tenant struct {
	root             string
	rows, generation int
}

// service is a few SlateDB processes, each with its share of the tenants.
type service struct {
	*rig
	sidecar *sidecar
	workers []*worker
	tenants []*tenant
}

// each gives a command to every tenant's database, in all processes at once. It calls meanwhile, which may be nil,
// while the first of those commands are under way.
func (s *service) each(op string, arguments func(*tenant) args, meanwhile func()) {
	s.Helper()
	for batch := range slices.Chunk(s.tenants, len(s.workers)) {
		for i, t := range batch {
			if op != "open" {
				s.workers[i].do("use", args{"path": t.root})
			}
			s.workers[i].send(op, arguments(t))
		}
		if meanwhile != nil {
			meanwhile()
			meanwhile = nil
		}
		for i, t := range batch {
			got := s.workers[i].receive(op)
			if got.Error != "" {
				s.Fatalf("%s of %s: %s", op, t.root, got.Error)
			}
			if op == "scan" {
				got.check(s.T, t.root, t.rows)
			}
		}
	}
}

func noArguments(*tenant) args { return nil }

// restart kills the processes, and opens all databases in new ones.
func (s *service) restart(settings args) {
	s.Helper()
	for i, w := range s.workers {
		if w != nil {
			w.Stop()
		}
		s.workers[i] = s.sidecar.worker()
	}
	s.each("open", func(t *tenant) args { return at(t.root, args{"changes": settings, "cache": false}) }, nil)
}

// rewrite gives all rows of every tenant a new generation, and adds some rows.
func (s *service) rewrite(meanwhile func()) {
	s.Helper()
	s.each("put", func(t *tenant) args {
		t.rows += 5
		t.generation++
		return args{"from": 0, "to": t.rows, "generation": t.generation, "size": tenantRowSize}
	}, meanwhile)
}

func (s *service) compareWithModel() {
	s.Helper()
	s.each("scan", func(t *tenant) args { return args{"generation": t.generation, "size": tenantRowSize} }, nil)
}

func (s *service) killSidecar() {
	s.sidecar.kill()
	s.sidecar.start()
}

// isWarm reports whether the sidecar is warm, lists exactly the tenants, and knows the latest manifest of each.
func (s *service) isWarm() bool {
	type database struct {
		Root       string
		ManifestID uint64
	}
	var status struct {
		State     string
		Databases []database
	}
	s.must(json.Unmarshal([]byte(s.sidecar.page("status.json")), &status))
	return status.State == "warm" && len(status.Databases) == len(s.tenants) && !slices.ContainsFunc(s.tenants, func(t *tenant) bool {
		return !slices.Contains(status.Databases, database{t.root, s.manifest(objectstore.Path(t.root)).ID})
	})
}

// The databases compact, one is cloned and one deleted, and both the sidecar and the writers are killed.
func TestTwentyDatabasesShareOneSidecar(t *testing.T) {
	if need.Short(t) {
		t.Skip("takes half a minute")
	}
	need.Ask(t, need.Python, need.SlateDBPython)
	r := newRig(t, peertest.Program(t), s3test.Start(t, nil))
	var sstGets atomic.Int64
	link := &s3test.Server{Endpoint: r.proxy(r.server.Endpoint, func(request *http.Request) {
		if request.Method == http.MethodGet && strings.Contains(request.URL.Path, "/compacted/") {
			sstGets.Add(1)
		}
	})}
	flags := []string{"--policy", "slatedb", "--root", "tenants/*", "--compactions-poll", "4s", "--scan-interval", "4s"}
	s := &service{rig: r, sidecar: startSidecar(r.T, r.program, link, r.TempDir(), flags...), workers: make([]*worker, 2)}
	for i := range 20 {
		s.tenants = append(s.tenants, &tenant{root: fmt.Sprint("tenants/", i), rows: i, generation: 100 * i})
	}
	compacting := args{
		"compactor_options.poll_interval": "3s", "compactor_options.worker.compactions_poll_interval": "3s",
		"compactor_options.commit_compacted_interval": "3s", "manifest_poll_interval": "5s", "garbage_collector_options": nil,
		"compactor_options.scheduler_options": args{"min_compaction_sources": "2", "max_compaction_sources": "8"},
	}
	s.restart(compacting)
	s.rewrite(nil)
	s.each("flush", noArguments, nil)
	s.rewrite(s.killSidecar)
	s.each("flush", noArguments, s.killSidecar)
	eventually(r.T, "every database is compacted", func() bool {
		return !slices.ContainsFunc(s.tenants, func(t *tenant) bool { return len(r.manifest(objectstore.Path(t.root)).Root.SortedRuns) == 0 })
	})
	s.compareWithModel()

	// The clone keeps the rows that its parent then overwrites.
	parent := s.tenants[0]
	clone := &tenant{"tenants/clone", parent.rows, parent.generation}
	s.workers[0].do("clone", at(clone.root, args{"parents": args{parent.root: nil}}))
	s.rewrite(nil) // and the writers are killed before they flush
	deleted := s.tenants[7].root + "/"
	s.tenants[7] = clone
	quiet := quietSettings()
	quiet["manifest_poll_interval"] = "3s"
	s.restart(quiet)
	for meta, err := range r.store.List(r.Context(), &objectstore.ListOptions{Prefix: deleted}) {
		r.must(err)
		r.must(r.store.Delete(r.Context(), meta.Path))
	}
	s.each("flush", noArguments, nil)
	eventually(r.T, "the sidecar is warm, and has forgotten the deleted database", s.isWarm)
	eventually(r.T, "the deleted database has no copies", func() bool {
		for path := range s.sidecar.localObjects() {
			if strings.HasPrefix(path, deleted) {
				return false
			}
		}
		return true
	})

	before := sstGets.Load()
	s.compareWithModel()
	s.killSidecar()
	s.compareWithModel()
	s.sidecar.wantLocalReads()
	s.checkCommands(clone)
	if sstGets.Load() != before {
		r.Errorf("%d GETs of the SSTs of warm databases have reached the bucket", sstGets.Load()-before)
	}
}

// checkCommands runs mirror warm into a new directory, and status and verify on the sidecar's.
func (s *service) checkCommands(clone *tenant) {
	s.Helper()
	needed := map[objectstore.Path]bool{}
	for _, t := range s.tenants {
		m := s.manifest(objectstore.Path(t.root))
		for _, id := range m.SSTs() {
			path := slateformat.SSTPath(m.Resolver(objectstore.Path(t.root)).Root(id), id)
			needed[path] = true
			name, _ := slateformat.ParseName(path)
			if t == clone && string(name.Root) == clone.root {
				s.Errorf("the clone does not share %s", path)
			}
		}
	}
	out := s.run("mirror", "warm", "--upstream", s.url(""), "--dir", s.TempDir(), "--policy", "slatedb", "--root", "tenants/*")
	if !strings.HasPrefix(out, fmt.Sprint(len(needed), " objects local")) {
		s.Errorf("warm: %s; want %d objects", out, len(needed))
	}
	upstream := "s3://" + bucket + "?path-style=true&region=" + s3test.Region + "&endpoint=" + s.sidecar.upstream.Endpoint
	copies := fmt.Sprint(len(s.sidecar.localObjects()), " ")
	for _, command := range []string{"status", "verify"} {
		out := s.run("mirror", command, "--upstream", upstream, "--dir", s.sidecar.dir)
		if !strings.Contains(out, copies) {
			s.Errorf("%s: %s; want %sobjects", command, out, copies)
		}
	}
}
