package apitest

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// withObjects are options that enable the objects plugin.
func withObjects() *stardust.Options {
	options := &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
	if os.Getenv(need.EncryptedVariable) != "" {
		options.Encryption = &stardust.Encryption{Identities: []string{need.Identity}}
	}
	return options
}

// longTests reports whether the tests may take hours.
func longTests() bool { return os.Getenv(need.LongVariable) != "" }

// open returns a new database with the objects plugin, closed when the test ends.
func open(t testing.TB) *stardust.DB {
	t.Helper()
	return openInRole(t, filepath.Join(t.TempDir(), "test.stardust"), withObjects())
}

// openInRole opens a new database in the role that [need.RoleVariable] names.
func openInRole(t testing.TB, path string, options *stardust.Options) *stardust.DB {
	t.Helper()
	role := os.Getenv(need.RoleVariable)
	if role == "" {
		return openAt(t, path, options)
	}
	shared := *options
	shared.Shared = true
	holder, db := openAt(t, path, &shared), openAt(t, path, &shared)
	if role == "successor" {
		closed := holder.Close()
		_, err := db.Compact(t.Context(), nil) // it waits for the takeover, and commits nothing
		if err := errors.Join(closed, err); err != nil {
			t.Fatal(err)
		}
	}
	return db
}

// skipInRoles skips a test that is only right for the sole writer of a file.
func skipInRoles(t testing.TB, why string, roles ...string) {
	t.Helper()
	if slices.Contains(roles, os.Getenv(need.RoleVariable)) {
		t.Skip(why)
	}
}

func openAt(t testing.TB, path string, options *stardust.Options) *stardust.DB {
	t.Helper()
	db, err := stardust.Open(path, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// create runs Create with a DUST request and returns the records.
func create(t testing.TB, db *stardust.DB, nodes string) []stardust.Record {
	t.Helper()
	records, err := tryCreate(t, db, nodes)
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func tryCreate(t testing.TB, db *stardust.DB, nodes string) ([]stardust.Record, error) {
	t.Helper()
	document := parse(t, nodes)
	defer document.Close()
	made, err := db.Objects().Create(document)
	if err != nil {
		return nil, err
	}
	defer made.Close()
	var records []stardust.Record
	if err := made.Decode(&records); err != nil {
		t.Fatal(err)
	}
	return records, nil
}

func parse(t testing.TB, text string) *stardust.Document {
	t.Helper()
	document, err := stardust.Parse([]byte(text), stardust.DUST)
	if err != nil {
		t.Fatal(err)
	}
	return document
}

// upload publishes a payload and returns its digest.
func upload(t testing.TB, db *stardust.DB, data []byte) stardust.Digest {
	t.Helper()
	published, err := tryUpload(db, data)
	if err != nil {
		t.Fatal(err)
	}
	return published.Digest
}

func tryUpload(db *stardust.DB, data []byte) (stardust.Published, error) {
	stream, err := db.Tree().Upload()
	if err != nil {
		return stardust.Published{}, err
	}
	defer stream.Close()
	if _, err := stream.Write(data); err != nil {
		return stardust.Published{}, err
	}
	return stream.Finish()
}

// download reads a payload whole.
func download(db *stardust.DB, digest stardust.Digest) ([]byte, error) {
	stream, err := db.Tree().Open(digest)
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	var out bytes.Buffer
	_, err = stream.WriteTo(&out)
	return out.Bytes(), err
}

// statusOf returns the status of an error, zero for nil.
func statusOf(err error) stardust.Status {
	if e, ok := errors.AsType[*stardust.Error](err); ok {
		return e.Status
	}
	return 0
}

func codeOf(err error) string {
	if e, ok := errors.AsType[*stardust.Error](err); ok {
		return e.Code
	}
	return ""
}

func itoa(i int64) string { return strconv.FormatInt(i, 10) }

// removeDeep removes a tree that is too deep for one path.
func removeDeep(t testing.TB, dir string) {
	t.Helper()
	if err := exec.Command("rm", "-rf", dir).Run(); err != nil {
		t.Error(err)
	}
}

func digestOf(data []byte) stardust.Digest { return sha256.Sum256(data) }

// toItsEnd takes the result of an import or export that may have failed entries. Its error is nil if the call has
// returned CodeIncomplete for those, or no error without any.
func toItsEnd(report *stardust.TransferReport, err error) (*stardust.TransferReport, error) {
	switch {
	case report.Failed > 0 && err == nil:
		return report, errors.New("entries have failed without an error")
	case report.Failed > 0 && status.HasCode(err, stardust.CodeIncomplete):
		return report, nil
	}
	return report, err
}
