package dbstore_test

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func openWithBudget(t *testing.T, path string, budget int64) *stardust.DB {
	t.Helper()
	db, err := stardust.Open(path, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, MemoryBudget: budget})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// uploadParts uploads two parts of the given size and returns the input that completes the
// upload.
func uploadParts(t *testing.T, c *awss3.Client, key string, size int) *awss3.CompleteMultipartUploadInput {
	t.Helper()
	created, err := c.CreateMultipartUpload(t.Context(), &awss3.CreateMultipartUploadInput{Bucket: new("data"), Key: &key})
	if err != nil {
		t.Fatal(err)
	}
	var parts types.CompletedMultipartUpload
	for _, number := range []int32{1, 2} {
		part, err := c.UploadPart(t.Context(), &awss3.UploadPartInput{
			Bucket: new("data"), Key: &key, UploadId: created.UploadId, PartNumber: &number, Body: bytes.NewReader(noise.Bytes(uint64(number), size)),
		})
		if err != nil {
			t.Fatal(err)
		}
		parts.Parts = append(parts.Parts, types.CompletedPart{PartNumber: &number, ETag: part.ETag})
	}
	return &awss3.CompleteMultipartUploadInput{Bucket: new("data"), Key: &key, UploadId: created.UploadId, MultipartUpload: &parts}
}

func TestCompletionsWaitForMemory(t *testing.T) {
	db := openWithBudget(t, filepath.Join(t.TempDir(), "db"), 11<<20)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{MinPartSize: -1})
	var uploads []*awss3.CompleteMultipartUploadInput
	for i := range 12 {
		uploads = append(uploads, uploadParts(t, c, fmt.Sprint(i), 400<<10))
	}
	var group sync.WaitGroup
	for _, upload := range uploads {
		group.Go(func() {
			if _, err := c.CompleteMultipartUpload(t.Context(), upload); err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
}

func TestPartsTogetherAreBounded(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{MinPartSize: -1, MaxObjectSize: 100})
	for size, want := range map[int]string{50: "", 51: "EntityTooLarge"} {
		if _, err := c.CompleteMultipartUpload(t.Context(), uploadParts(t, c, "key", size)); codeOf(err) != want {
			t.Errorf("twice %d bytes: %v", size, err)
		}
	}
}

func TestACopyBetweenBucketsReadsNoContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db := openWithBudget(t, path, 0)
	makeBucket(t, db, "other")
	file, err := db.Tree().Put("data/key", bytes.NewReader(noise.Bytes(1, 1<<20)), &stardust.PutOptions{Parents: true})
	if err = errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	db = openWithBudget(t, path, 1) // too small for any chunk
	if _, err := serve(t, db, s3.Options{}).CopyObject(t.Context(), &awss3.CopyObjectInput{Bucket: new("other"), Key: new("key"), CopySource: new("data/key")}); err != nil {
		t.Fatal(err)
	}
	if copied, err := nodes.Resolve(db.Tree(), "other/key"); err != nil || copied.Digest != file.Digest {
		t.Errorf("%+v, %v", copied, err)
	}
}
