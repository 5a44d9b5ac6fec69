package slatedb_test

import (
	"iter"
	"maps"
	"net/http"
	"testing"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// rig is an S3 server with an empty bucket.
type rig struct {
	*testing.T
	program string
	server  *s3test.Server
	store   objectstore.Store
}

// runCases runs each case on a server of its own.
func runCases(t *testing.T, cases map[string]func(*rig)) {
	t.Helper()
	if need.Short(t) {
		t.Skip("takes a minute")
	}
	need.Ask(t, need.Python, need.SlateDBPython, need.MinIO)
	program := peertest.Program(t)
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newRig(t, program, s3test.StartMinIO(t)))
		})
	}
}

func newRig(t *testing.T, program string, server *s3test.Server) *rig {
	t.Helper()
	store, err := s3.New(t.Context(), s3.Options{
		Bucket: server.Bucket(t, bucket), Endpoint: server.Endpoint, Region: s3test.Region,
		AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey,
	})
	r := &rig{t, program, server, store}
	r.must(err)
	return r
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) sidecar(flags ...string) *sidecar {
	r.Helper()
	return startSidecar(r.T, r.program, r.server, r.TempDir(), flags...)
}

// direct starts a SlateDB whose endpoint is the bucket.
func (r *rig) direct() *worker {
	r.Helper()
	return newWorker(r.T, r.server.Endpoint, s3test.AccessKey, s3test.SecretKey)
}

func (r *rig) manifest(root objectstore.Path) *slateformat.Manifest {
	r.Helper()
	m, err := slateformat.LatestManifest(r.Context(), r.store, root)
	r.must(err)
	return m
}

func (r *rig) has(path objectstore.Path) bool {
	_, err := objectstore.Head(r.Context(), r.store, path)
	return err == nil
}

// proxy returns an endpoint that shows each request to see, and passes it on.
func (r *rig) proxy(endpoint string, see func(*http.Request)) string {
	return kit.Proxy(r.T, endpoint, see)
}

// wantLocalReads checks that the sidecar has had reads of SSTs, and a copy for each.
func (s *sidecar) wantLocalReads() {
	s.t.Helper()
	c := s.counters().Counters
	if c.Hits == 0 || c.ReadThroughs > 0 {
		s.t.Errorf("%d hits and %d read-throughs, want only hits", c.Hits, c.ReadThroughs)
	}
}

// hasExactly reports whether the copies are those of some SSTs of the database "db".
func (s *sidecar) hasExactly(views iter.Seq[*slateformat.SSTView]) bool {
	wanted := map[string]bool{}
	for view := range views {
		wanted[string(slateformat.SSTPath("db", view.SST.ID))] = true
	}
	return maps.EqualFunc(wanted, s.localObjects(), func(bool, string) bool { return true })
}
