package open

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"testing"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

func TestStoreErrorsNameTheThingOnce(t *testing.T) {
	call := func(op, path string, err error) error {
		return &objectstore.Error{Op: op, Store: "file:///x", Path: path, Err: err}
	}
	missing := fmt.Errorf("%w: %w", objectstore.ErrNotFound, fs.ErrNotExist)
	for _, c := range []struct {
		subject string
		err     error
		want    string
	}{
		{"./x", call("open", "", call("open", "", missing)), "./x: there is no such directory"},
		{"./x/a", call("get", "a", call("get", "a", objectstore.ErrNotFound)), "./x/a: object not found"},
		{"s3://b/a?region=x", call("get", "a", objectstore.ErrNotFound), "s3://b/a?region=x: object not found"},
		{"./x", call("get", "a", objectstore.ErrNotFound), "./x: a: object not found"},
		{"db/x?y", call("get", "db/x?y", objectstore.ErrNotFound), "db/x?y: object not found"},
		{"./x", call("open", "", fmt.Errorf("%w: no bucket", objectstore.ErrInvalidOption)), "./x: no bucket"},
		{"m", call("build", "", &mirror.InvalidConfig{Message: "choose another directory"}), "m: choose another directory"},
		{"a", call("verify", "a", &mirror.Local{Path: "a", Op: "verify", Source: io.ErrUnexpectedEOF}), "a: unexpected EOF"},
		{"m", &mirror.Local{Op: "make the directory", Source: &fs.PathError{Op: "mkdir", Path: "/m", Err: fs.ErrPermission}}, "m: make the directory: /m: permission denied"},
		{"s3://k:secret@b", io.EOF, "s3://k:xxxxx@b: EOF"},
		{"./x", AboutStore("./y", io.EOF), "./y: EOF"},
	} {
		got := AboutStore(c.subject, c.err)
		if got.Error() != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
		if !errors.Is(got, errors.Unwrap(got)) || AboutStore("./z", nil) != nil {
			t.Error("the cause is lost")
		}
	}
}
