package apitest

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// An upload that the caller wrote becomes a file in one commit, under Put's conditions.
func TestPutUploadNamesInOneCommit(t *testing.T) {
	db := open(t)
	tree := db.Tree()
	begin := func(content string) *stardust.Upload {
		t.Helper()
		upload, err := tree.Upload()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = upload.Close() })
		if _, err := upload.Write([]byte(content)); err != nil {
			t.Fatal(err)
		}
		return upload
	}
	first := begin("first")
	record, err := tree.PutUpload("a/b", first, &stardust.PutOptions{Parents: true})
	if err != nil || record.Size != 5 || record.Name != "b" {
		t.Fatalf("%+v, %v", record, err)
	}
	if _, err := first.Write([]byte("more")); err == nil {
		t.Error("a finished upload takes more")
	}
	if _, err := tree.PutUpload("a/b", begin("second"), &stardust.PutOptions{New: true}); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("over what is there: %v", err)
	}
	if _, err := tree.PutUpload("a/b", nil, nil); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("no upload: %v", err)
	}
	other := open(t)
	if _, err := other.Tree().PutUpload("x", begin("y"), nil); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("another database's upload: %v", err)
	}
	for path, status := range map[string]stardust.Status{"a": stardust.StatusInvalidArgument, "a/b/c": stardust.StatusInvalidArgument, "missing/x": stardust.StatusNotFound} {
		if err := tree.CheckPut(path, nil); !errors.Is(err, status) {
			t.Errorf("check of %s: %v", path, err)
		}
	}
	if err := tree.CheckPut("a/b", &stardust.PutOptions{ExpectedRevision: record.Revision}); err != nil {
		t.Errorf("check of what may be: %v", err)
	}
	if _, err := tree.Put("a/b", strings.NewReader("third"), nil); err != nil {
		t.Error(err)
	}
}

func TestAnUploadTellsItsDigestBeforeItIsPublished(t *testing.T) {
	db := open(t)
	for seed, tree := range []stardust.Tree{db.Tree(), db.Tree().Waiting()} {
		for _, size := range []int{seed, 100, 64<<10 + 1, 1 << 20, 9 << 20} {
			content := noise.Bytes(uint64(seed), size)
			upload, err := tree.Upload()
			kit.Must(t, err)
			_, err = upload.Write(content)
			kit.Must(t, err)
			for range 2 {
				digest, err := upload.Digest()
				if err != nil || digest != digestOf(content) {
					t.Errorf("%d bytes: digest %v, %v", size, digest, err)
				}
			}
			_, err = download(db, digestOf(content))
			if !errors.Is(err, stardust.StatusNotFound) {
				t.Errorf("%d bytes: read before they were published: %v", size, err)
			}
			n, err := upload.ReadFrom(strings.NewReader("more"))
			if n != 0 || !errors.Is(err, stardust.StatusClosed) {
				t.Errorf("%d bytes: %d more were written, %v", size, n, err)
			}
			record, err := tree.PutUpload("file", upload, nil)
			kit.Must(t, errors.Join(err, upload.Close()))
			stored, err := download(db, record.Digest)
			if err != nil || !bytes.Equal(stored, content) {
				t.Errorf("%d bytes: read %d, %v", size, len(stored), err)
			}
		}
	}
}
