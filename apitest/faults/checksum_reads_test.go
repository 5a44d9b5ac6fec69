package faults

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// byChecksum returns a database with the option, whose file f has had some bytes flipped from its byte 100 on.
func byChecksum(t *testing.T, data, flips []byte) *stardust.DB {
	u := newUser(t, nil)
	u.put("f", data)
	file := u.atRest()
	at := bytes.Index(file, data[100:132])
	for i, flip := range flips {
		file[at+i] ^= flip
	}
	kit.Must(t, os.WriteFile(u.path, file, 0o600))
	return openUntilTheEnd(t, u.path, &stardust.Options{ChecksumReads: true})
}

func wantDamage(t *testing.T, errs ...error) {
	t.Helper()
	for i, err := range errs {
		if !errors.Is(err, stardust.StatusEvaluationFailed) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestAReadByChecksumNeedsOnlyItsBlocksAndNoticesDamageThere(t *testing.T) {
	for _, size := range []int{200_000, 5 << 20} {
		tree := byChecksum(t, noise.Bytes(1, size), []byte{1}).Tree()
		file, err := tree.OpenFile("f")
		part := make([]byte, 4096)
		kit.Must(t, err, errorOf(file.ReadAt(part, 100_000)))
		wantDamage(t, errorOf(file.ReadAt(part, 5000)), errorOf(tree.ReadFile("f")))
	}
}

func TestWhatCopiesContentIsNotFooledByAReadByChecksum(t *testing.T) {
	polynomial := []byte{0xf1, 0x76, 0xec, 0x05, 0x01} // of CRC32C, so the block keeps its checksum
	for _, size := range []int{200_000, 5 << 20} {
		data := noise.Bytes(1, size)
		db := byChecksum(t, data, polynomial)
		tree, part := db.Tree(), make([]byte, 4096)
		file, err := tree.OpenFile("f")
		kit.Must(t, err, errorOf(tree.ReadFile("f")), errorOf(io.Copy(io.Discard, file)), errorOf(file.ReadAt(part, 0)))

		(*core.Stream)(file.Reader).VerifyDigests()
		peeked, err := tree.NewBatch(nil).Peek("f")
		kit.Must(t, err)
		wantDamage(t, errorOf(file.ReadAt(part, 0)), errorOf(peeked.ReadAt(part, 0)), errorOf(load(db, digestOf(data))),
			errorOf(tree.PutJoined("g", []stardust.Digest{digestOf(data)}, nil)), db.Backup(t.Context(), need.FastDir(t)+"/backup", nil))
		exported, err := tree.Export(t.Context(), "/", need.FastDir(t), nil)
		if !status.HasCode(err, stardust.CodeIncomplete) || exported.Failed != 1 || checkClean(db) == nil {
			t.Errorf("the export or the check passes: %+v, %v", exported, err)
		}
	}
}

func TestReadsByChecksumReturnWhatWasWritten(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, encrypted := range []bool{false, true} {
		options := sweepOptions(encrypted)
		options.ChecksumReads = true
		tree := openUntilTheEnd(t, need.FastDir(t)+"/db", options).Tree()
		for _, data := range [][]byte{halves(1, 700), halves(2, 64<<10), append(halves(3, 3<<20), noise.Bytes(4, 2<<20)...)} {
			kit.Must(t, errorOf(tree.WriteFile("f", data, nil)))
			file, errOpen := tree.OpenFile("f")
			whole, err := tree.ReadFile("f")
			kit.Must(t, errOpen, err)
			for range 100 {
				at := random.IntN(len(data))
				part := make([]byte, random.IntN(min(len(data)-at, 200_000)+1))
				kit.Must(t, errorOf(file.ReadAt(part, int64(at))))
				if !bytes.HasPrefix(data[at:], part) {
					t.Fatalf("%d bytes at %d differ", len(part), at)
				}
			}
			if !bytes.Equal(whole, data) {
				t.Errorf("the file of %d bytes differs", len(data))
			}
		}
	}
}
