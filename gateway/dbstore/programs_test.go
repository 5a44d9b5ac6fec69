package dbstore_test

import (
	"context"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// programFixture is a database served over S3, and a directory of files, for a third-party program.
type programFixture struct {
	t    *testing.T
	db   *stardust.DB
	url  string
	dir  string
	more []string // environment variables
}

func newProgramFixture(t *testing.T) *programFixture {
	t.Helper()
	db := openDB(t)
	handler, err := dbstore.NewHandler(db, s3.Options{Credentials: map[string]string{"access": "secret"}})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(func() {
		server.Close()
		if err := handler.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return &programFixture{t: t, db: db, url: server.URL, dir: t.TempDir()}
}

// run runs a program, which must succeed, and returns its output.
func (p *programFixture) run(name string, args ...string) string {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), name, args...)
	cmd.Dir = p.dir
	// Inherit nothing else from the environment, such as AWS_CA_BUNDLE or a proxy.
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + p.dir, "AWS_ACCESS_KEY_ID=access", "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=us-east-1"}, p.more...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// check verifies every byte of the database.
func (p *programFixture) check() {
	p.t.Helper()
	if report, err := p.db.Check(p.t.Context(), nil); err != nil || report.Damaged > 0 {
		p.t.Errorf("check: %+v, %v", report, err)
	}
}

// restic keeps its repository in a database: it backs up, finds nothing new, forgets,
// prunes, and restores everything.
func TestResticKeepsItsRepositoryInADatabase(t *testing.T) {
	restic := need.Program(t, need.Restic)
	p := newProgramFixture(t)
	p.more = []string{"RESTIC_REPOSITORY=s3:" + p.url + "/backups/restic", "RESTIC_PASSWORD=password", "RESTIC_CACHE_DIR=" + filepath.Join(p.dir, "cache")}
	from := filepath.Join(p.dir, "from")
	files := map[string][]byte{"a.txt": []byte("first"), "sub/empty": nil, "sub/ü b": noise.Bytes(1, 3<<20)}
	write := func(name string, content []byte) {
		path := filepath.Join(from, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, content := range files {
		write(name, content)
	}
	p.run(restic, "init")
	p.run(restic, "backup", "from")
	if said := p.run(restic, "backup", "from"); !strings.Contains(said, "0 new,     0 changed") {
		t.Errorf("the second backup found something:\n%s", said)
	}
	files["a.txt"] = []byte("second")
	write("a.txt", files["a.txt"])
	p.run(restic, "backup", "from")
	p.run(restic, "forget", "--keep-last", "1", "--prune")
	p.run(restic, "check", "--read-data")
	p.run(restic, "restore", "latest", "--target", "to")
	for name, content := range files {
		if got, err := os.ReadFile(filepath.Join(p.dir, "to", "from", name)); err != nil || string(got) != string(content) {
			t.Errorf("%s came back with %d bytes, %v", name, len(got), err)
		}
	}
	p.check()
}

// Litestream replicates an SQLite database as programs write it, and restores it.
func TestLitestreamReplicatesIntoADatabase(t *testing.T) {
	litestream, sqlite := need.Program(t, need.Litestream), need.Program(t, need.SQLite3)
	p := newProgramFixture(t)
	if _, err := p.db.Tree().Create(stardust.NewNode{Name: "replicas"}); err != nil {
		t.Fatal(err)
	}
	configuration := fmt.Sprintf(`
dbs:
  - path: %s
    replica: {type: s3, bucket: replicas, path: app, endpoint: %q, region: us-east-1, force-path-style: true, sync-interval: 50ms}
`, filepath.Join(p.dir, "app.db"), p.url)
	// Writes made after litestream starts are replicated by the time it exits.
	script := `write() { sqlite3 -cmd '.timeout 10000' app.db 'insert into t(s) select hex(randomblob(500)) from generate_series(1, 100)'; }
write; write; write
n=0; until ls .app.db-litestream/ltx/0/*.ltx >/dev/null 2>&1; do n=$((n+1)); test $n -lt 1200; sleep 0.05; done
write; write`
	for name, content := range map[string]string{"litestream.yml": configuration, "write.sh": script} {
		if err := os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p.run(sqlite, "app.db", "pragma journal_mode=wal; create table t(n integer primary key, s text)")
	p.run(litestream, "replicate", "-config", "litestream.yml", "-exec", "sh -e write.sh")
	p.run(litestream, "restore", "-config", "litestream.yml", "-o", "restored.db", filepath.Join(p.dir, "app.db"))
	if got := p.run(sqlite, "restored.db", "pragma integrity_check; select count(*) from t"); got != "ok\n500\n" {
		t.Errorf("restored: %q", got)
	}
	if p.run(sqlite, "app.db", ".dump") != p.run(sqlite, "restored.db", ".dump") {
		t.Error("what was restored differs")
	}
	replicated := 0
	err := fs.WalkDir(p.db.Tree().FS(), "replicas", func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			replicated++
		}
		return err
	})
	if err != nil || replicated == 0 {
		t.Errorf("%d files are in the database, %v", replicated, err)
	}
	p.check()
}
