package slatedb_test

import (
	"net/url"
	"os"
	"os/exec"
	"strings"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// run runs a command of the program that must succeed, and returns its output.
func (r *rig) run(args ...string) string {
	r.Helper()
	command := exec.CommandContext(r.Context(), r.program, args...)
	command.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+s3test.AccessKey, "AWS_SECRET_ACCESS_KEY="+s3test.SecretKey)
	out, err := command.CombinedOutput()
	if err != nil {
		r.Fatalf("%q: %v\n%s", args, err, out)
	}
	return string(out)
}

// url returns the URL of a path in the bucket.
func (r *rig) url(path string) string {
	query := "path-style=true&region=" + s3test.Region + "&endpoint=" + r.server.Endpoint
	return (&url.URL{Scheme: "s3", Host: bucket, Path: "/" + path, RawQuery: query}).String()
}

func encodedRoots(r *rig) {
	for _, name := range []string{"bücher", "team/~a/db[1]/100%"} {
		root := string(slateformat.RootOf(name))
		named, rootless := r.sidecar("--root", name), r.sidecar("--policy", "slatedb")
		named.worker().open(name, quietSettings()).write(0, 10, 1).wantRows(10, 1).shutdown()
		for _, s := range []*sidecar{named, rootless, r.sidecar("--root", root)} {
			s.worker().open(name, quietSettings()).wantRows(10, 1).shutdown()
			s.wantLocalReads()
			got := s.counters()
			if got.State != "warm" || got.Objects != 1 {
				r.Errorf("%s, with %q: %s with %d copies, want warm with one", name, s.flags, got.State, got.Objects)
			}
			s.stop()
		}
		for _, given := range []string{name, root} {
			for _, where := range [][]string{{r.url(given)}, {r.url(""), "--root", given}} {
				out := r.run(append([]string{"slatedb", "du", "--json"}, where...)...)
				if !strings.Contains(out, `"live":{"objects":1,`) {
					r.Errorf("du %q: %s", where, out)
				}
			}
			out := r.run("mirror", "warm", "--upstream", r.url(""), "--dir", r.TempDir(), "--policy", "slatedb", "--root", given)
			if !strings.HasPrefix(out, "1 object local") {
				r.Errorf("warm --root %s: %s", given, out)
			}
		}
	}
}
