//go:build linux

package main

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/slatetest"
	"github.com/stardustdb/stardust/objectstore"
)

// A bucket on a real S3 server is mounted through its mirror. Repeated reads use the
// local copies, and a signal ends the mount even while it is in use.
func TestABucketIsMountedThroughItsMirror(t *testing.T) {
	need.Ask(t, need.FUSE)
	server := s3test.Start(t, nil)
	bucket := server.Bucket(t, "mounted")
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	t.Setenv("AWS_REGION", s3test.Region)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	url := "s3://" + bucket + "?endpoint=" + server.Endpoint + "&path-style=true"
	for _, policy := range [][]string{{"--policy", "lru", "--limit", "10MiB"}, {"--policy", "all"}, {"--policy", "rules", "--keep", "**/*.sst"}} {
		t.Run(policy[1], func(t *testing.T) {
			dir := t.TempDir()
			if err := os.Mkdir(filepath.Join(dir, "b"), 0o755); err != nil {
				t.Fatal(err)
			}
			big := bytes.Repeat([]byte("0123456789"), 300_000)
			for key, content := range map[string][]byte{"tree/a.sst": []byte("first\n"), "tree/deep/b": []byte("second\n"), "big": big} {
				if err := os.WriteFile(filepath.Join(dir, "upload"), content, 0o600); err != nil {
					t.Fatal(err)
				}
				if code, _, stderr := stardustCommand(t, dir, "store", "put", "upload", "s3://"+bucket+"/"+key+"?endpoint="+server.Endpoint+"&path-style=true"); code != 0 {
					t.Fatal(stderr)
				}
			}
			p := start(t, dir, append([]string{"mirror", "mount", "--upstream", url, "--dir", "m", "b"}, policy...)...)
			p.expect(t, "mounted s3://"+bucket)
			out, err := scriptOutput(t, dir, "cat b/tree/a.sst b/tree/deep/b; find b -type f | wc -l; wc -c <b/big; tail -c 3 b/big; (echo x >b/new) 2>&1 | grep -c Read-only")
			if want := "first\nsecond\n3\n3000000\n7891\n"; err != nil || out != want {
				t.Errorf("%v, got %q, want %q", err, out, want)
			}
			held, err := os.Open(filepath.Join(dir, "b", "big"))
			if err != nil {
				t.Fatal(err)
			}
			if err := p.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			if code, stderr := p.end(t); code != 0 {
				t.Errorf("exit code %d: %s", code, stderr)
			}
			_ = held.Close()
			if mounts, err := os.ReadFile("/proc/mounts"); err != nil || bytes.Contains(mounts, []byte(dir)) {
				t.Errorf("still mounted: %v", err)
			}
		})
	}
}

func TestAMountMirrorsTheDatabasesThatMatchARootPattern(t *testing.T) {
	need.Ask(t, need.FUSE)
	dir := t.TempDir()
	id := ulid.ULID{1}
	manifest := &slateformat.Manifest{ID: 1, FormatVersion: 1, Initialized: true}
	manifest.Root.L0 = []slateformat.SSTView{{ID: id, SST: &slateformat.SST{ID: id, FormatVersion: 1}}}
	wantCopies := map[objectstore.Path]int{"tenants/a": 1, "tenants/b": 1, "other": 0}
	bucket := fstest.MapFS{}
	for root := range wantCopies {
		bucket[string(slateformat.ManifestPath(root, 1))] = &fstest.MapFile{Data: slatetest.EncodeManifest(manifest)}
		bucket[string(slateformat.SSTPath(root, id))] = &fstest.MapFile{Data: []byte("rows")}
	}
	err := os.CopyFS(filepath.Join(dir, "up"), bucket)
	if err != nil {
		t.Fatal(err)
	}
	err = os.Mkdir(filepath.Join(dir, "b"), 0o755)
	if err != nil {
		t.Fatal(err)
	}
	p := start(t, dir, "mirror", "mount", "--upstream", "./up", "--dir", "m", "--policy", "slatedb", "--root", "tenants/*", "b")
	p.expect(t, "mounted ")
	// Only manifests are read, so each copy of an SST is the policy's work.
	out, err := scriptOutput(t, dir, "for root in tenants/a tenants/b other; do diff -r up/$root/manifest b/$root/manifest; done")
	if err != nil || out != "" {
		t.Errorf("%v: %s", err, out)
	}
	err = p.Process.Signal(syscall.SIGTERM)
	if err != nil {
		t.Fatal(err)
	}
	code, stderr := p.end(t)
	if code != 0 {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	for root, want := range wantCopies {
		// RFC 0034 begins the name of a copy with the MD5 of its folder.
		copies, err := filepath.Glob(filepath.Join(dir, "m", fmt.Sprintf("%x.*.sst.obj", md5.Sum([]byte("/"+root+"/compacted")))))
		if err != nil || len(copies) != want {
			t.Errorf("%s has %d copies: %v", root, len(copies), err)
		}
	}
}

func TestAFileThatIsOpenedInAMountIsCurrentUnlessItIsWriteOnce(t *testing.T) {
	need.Ask(t, need.FUSE)
	const script = `cat b/replaced b/held b/deleted >/dev/null; exec 3<b/held
		for name in replaced held; do echo newer >next; mv next up/$name; done; rm up/deleted
		cat b/replaced b/held - <&3; cat b/deleted 2>/dev/null || echo gone`
	for flag, want := range map[string]string{
		"--policy=all": "newer\nnewer\nold\ngone\n",
		"--write-once": "old\nold\nold\nold\n",
	} {
		dir := t.TempDir()
		old := &fstest.MapFile{Data: []byte("old\n")}
		kit.Must(t, os.CopyFS(dir, fstest.MapFS{"up/replaced": old, "up/held": old, "up/deleted": old, "b": {Mode: os.ModeDir}}))
		if code, _, stderr := stardustCommand(t, dir, "mirror", "warm", "--upstream", "./up", "--dir", "m"); code != 0 {
			t.Fatal(stderr)
		}
		p := start(t, dir, "mirror", "mount", "--upstream", "./up", "--dir", "m", "--refresh", "1h", "--scan-interval=-1s", flag, "b")
		p.expect(t, "mounted ")
		if out, err := scriptOutput(t, dir, script); err != nil || out != want {
			t.Errorf("%s: %v, got %q, want %q", flag, err, out, want)
		}
		kit.Must(t, p.Process.Signal(syscall.SIGTERM))
		if code, stderr := p.end(t); code != 0 {
			t.Errorf("exit code %d: %s", code, stderr)
		}
	}
}
