package staging

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

func TestADamagedEncryptedUploadCanBeResumed(t *testing.T) {
	const received = 10_000
	whole := bytes.Repeat([]byte("content "), 2500)
	for name, at := range map[string]int{"an early block": 100, "the block to append to": received} {
		t.Run(name, func(t *testing.T) {
			a := open(t, t.TempDir(), &Options{Cipher: seal.NewKey().Files()})
			id := create(t, a, Upload{Path: "f", Size: int64(len(whole))})
			if _, err := a.Append(id, 0, bytes.NewReader(whole[:received])); err != nil {
				t.Fatal(err)
			}
			part, err := os.ReadFile(a.filePath(id, contentSuffix))
			if err != nil {
				t.Fatal(err)
			}
			part[at] ^= 1
			if err := os.WriteFile(a.filePath(id, contentSuffix), part, 0o600); err != nil {
				t.Fatal(err)
			}
			if _, err := resume(a, id, whole); !errors.Is(err, seal.ErrOpen) {
				t.Fatalf("the first attempt: got %v, want %v", err, seal.ErrOpen)
			}
			stored, err := resume(a, id, whole)
			if err != nil || !bytes.Equal(stored, whole) {
				t.Errorf("the second attempt: got %d bytes and %v, want the %d that were sent", len(stored), err, len(whole))
			}
		})
	}
}

// resume sends what an upload lacks, as a client does, and returns what would be stored.
func resume(a *Area, id string, whole []byte) (stored []byte, err error) {
	u, err := a.Get(id)
	if err != nil {
		return nil, err
	}
	if _, err := a.Append(id, u.Offset, bytes.NewReader(whole[u.Offset:])); err != nil {
		return nil, err
	}
	err = a.Finish(id, func(_ *Upload, from io.Reader) (err error) {
		stored, err = io.ReadAll(from)
		return err
	})
	return stored, err
}
