package slatedb_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// TestARealSlateDBKeepsItsDataInADatabase runs a SlateDB whose bucket is a directory in
// a database served by "stardust serve". It writes, compacts and collects garbage, and
// the server is killed partway through.
func TestARealSlateDBKeepsItsDataInADatabase(t *testing.T) {
	if need.Short(t) {
		t.Skip("takes half a minute")
	}
	need.Ask(t, need.Python, need.SlateDBPython)
	const most = rows / 2
	file, address, bin := filepath.Join(t.TempDir(), "db"), peertest.Address(t), peertest.Program(t)
	serve := func() *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), bin, "serve", file, "--listen", address)
		cmd.Env = append(os.Environ(), "STARDUST_ACCESS_KEY_ID="+sidecarAccess, "STARDUST_SECRET_ACCESS_KEY="+sidecarSecret)
		said := new(bytes.Buffer)
		cmd.Stderr = said
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill() // it may have ended
			_ = cmd.Wait()
			if t.Failed() {
				t.Logf("the server's log ends with:\n%s", tail(said.String()))
			}
		})
		eventually(t, "the database is served", func() bool { return page(t, address, "readyz") != "" })
		return cmd
	}
	makeBucket(t, file)
	server := serve()
	w := newWorker(t, "http://"+address, sidecarAccess, sidecarSecret)
	w.do("open", args{"url": "s3://data", "path": "slate", "changes": smallSettings(), "cache": false})
	w.do("put", args{"from": 0, "to": most, "generation": 1, "size": size})
	w.do("flush", nil)

	w.send("put", args{"from": 0, "to": most, "generation": 2, "size": size, "batch": 50})
	if err := server.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = server.Wait() // it was killed
	server = serve()
	if a := w.receive("put"); a.Error != "" {
		t.Fatalf("the writer did not survive the kill: %s %s", a.Error, a.Detail)
	}
	w.do("flush", nil)
	w.do("scan", args{"generation": 2, "size": size}).check(t, "after the kill", most)
	w.do("shutdown", nil)

	reader := newWorker(t, "http://"+address, sidecarAccess, sidecarSecret)
	reader.do("open_reader", args{"url": "s3://data", "path": "slate"})
	reader.do("scan", args{"generation": 2, "size": size}).check(t, "by another process", most)
	reader.do("shutdown", nil)
	if err := server.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := server.Wait(); err != nil {
		t.Errorf("the server did not end well: %v", err)
	}
	checkDatabase(t, file)
}

// open opens a database for a moment.
func open(t *testing.T, file string, readOnly bool) *stardust.DB {
	t.Helper()
	db, err := stardust.Open(file, &stardust.Options{ReadOnly: readOnly, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	return db
}

// makeBucket makes a database with the directory that is SlateDB's bucket.
func makeBucket(t *testing.T, file string) {
	t.Helper()
	db := open(t, file, false)
	_, err := db.Tree().Create(stardust.NewNode{Name: "data"})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}

// checkDatabase verifies every byte of a database, which has SlateDB's objects as files.
func checkDatabase(t *testing.T, file string) {
	t.Helper()
	db := open(t, file, true)
	defer func() { _ = db.Close() }() // it is open for reading
	if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged > 0 {
		t.Errorf("check: %+v, %v", report, err)
	}
	if record, err := nodes.Resolve(db.Tree(), "data/slate/manifest"); err != nil || record.Kind != stardust.KindDirectory {
		t.Errorf("the manifests are not there: %+v, %v", record, err)
	}
}
