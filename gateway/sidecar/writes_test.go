package sidecar

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestAWriteWhoseLocalPartFailsIsAcknowledgedAndReadable(t *testing.T) {
	u := newUpstream(t)
	full := errors.New("no room")
	var failing sync.Map
	o := options(t, u)
	o.Mirror.VFS = faultfs.New(vfs.OS{}, func(op faultfs.Op, name string) error {
		if _, on := failing.Load("on"); on && op == faultfs.OpWrite {
			return full
		}
		return nil
	})
	s, client, _ := serve(t, o)
	<-s.Ready()
	failing.Store("on", true)
	path := "db/compacted/01M8TRA0DD5VQHK85KPG14R4CH.sst"
	data := bytes.Repeat([]byte("sst"), 100_000)
	if err := put(t, client, path, data); err != nil {
		t.Fatalf("the upstream has it, yet: %v", err)
	}
	if got, err := get(t, client, path); err != nil || !bytes.Equal(got, data) {
		t.Errorf("reading it while the disk fails: %d bytes, %v", len(got), err)
	}
	failing.Delete("on")
	if got, err := get(t, client, path); err != nil || !bytes.Equal(got, data) {
		t.Errorf("reading it: %d bytes, %v", len(got), err)
	}
	kit.Eventually(t, "the read makes it local", func() bool { return s.Mirror().Handle().Contains(objectstore.Path(path)) })
}

// SlateDB writes its large SSTs in parts.
func TestALargeWriteSucceedsWhateverBecomesOfTheLocalDisk(t *testing.T) {
	for name, writes := range map[string]int64{"full from the start": 0, "full in the first part": 1, "full in the second part": 30} {
		t.Run(name, func(t *testing.T) {
			var armed atomic.Bool
			var left atomic.Int64
			o := options(t, nil)
			o.Upstream = memory.New(nil) // supports uploads by ID
			o.Mirror.VFS = faultfs.New(vfs.OS{}, func(op faultfs.Op, _ string) error {
				if armed.Load() && (op == faultfs.OpWrite || op == faultfs.OpCreate) && left.Add(-1) < 0 {
					return syscall.ENOSPC
				}
				return nil
			})
			s, client, _ := serve(t, o)
			<-s.Ready()
			left.Store(writes)
			armed.Store(true)
			key := "db/compacted/01M8TRA0DD5VQHK85KPG14R4CH.sst"
			parts := [][]byte{bytes.Repeat([]byte("a"), 5<<20), bytes.Repeat([]byte("b"), 5<<20), []byte("c")}
			if err := putParts(t, client, key, parts); err != nil {
				t.Fatalf("the upload fails because of the local disk: %v", err)
			}
			want := bytes.Join(parts, nil)
			if got, err := get(t, client, key); err != nil || !bytes.Equal(got, want) {
				t.Errorf("reading it while the disk is full: %d bytes, %v", len(got), err)
			}
			kit.Eventually(t, "nothing is left on the full disk", func() bool {
				left, err := filepath.Glob(filepath.Join(o.Dir, "*.obj.[0-9]*"))
				return err == nil && len(left) == 0
			})
		})
	}
}

// putParts uploads an object in parts, all at the same time.
func putParts(t *testing.T, client *awss3.Client, key string, parts [][]byte) error {
	t.Helper()
	bucket := aws.String("mirror")
	upload, err := client.CreateMultipartUpload(t.Context(), &awss3.CreateMultipartUploadInput{Bucket: bucket, Key: &key})
	if err != nil {
		return err
	}
	done := make([]types.CompletedPart, len(parts))
	var group errgroup.Group
	for i, data := range parts {
		group.Go(func() error {
			number := aws.Int32(int32(i + 1))
			part, err := client.UploadPart(t.Context(), &awss3.UploadPartInput{
				Bucket: bucket, Key: &key, UploadId: upload.UploadId, PartNumber: number, Body: bytes.NewReader(data),
			})
			if err == nil {
				done[i] = types.CompletedPart{PartNumber: number, ETag: part.ETag}
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	_, err = client.CompleteMultipartUpload(t.Context(), &awss3.CompleteMultipartUploadInput{
		Bucket: bucket, Key: &key, UploadId: upload.UploadId, MultipartUpload: &types.CompletedMultipartUpload{Parts: done},
	})
	return err
}

func TestAnObjectWhoseCopyIsDamagedCanBeWrittenOverItself(t *testing.T) {
	o := mirroring(t, memory.New(nil), &mirror.KeepAll{})
	s, client, _ := serve(t, o)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	bucket, data := aws.String("mirror"), bytes.Repeat([]byte("bytes"), 10_000)
	for key, rewrite := range map[string]func(key *string) error{
		"tagged": func(key *string) error {
			_, err := client.DeleteObjectTagging(ctx, &awss3.DeleteObjectTaggingInput{Bucket: bucket, Key: key})
			return err
		},
		"copied": func(key *string) error {
			_, err := client.CopyObject(ctx, &awss3.CopyObjectInput{
				Bucket: bucket, Key: key, CopySource: aws.String("mirror/" + *key), MetadataDirective: types.MetadataDirectiveReplace,
			})
			return err
		},
	} {
		if err := put(t, client, key, data); err != nil {
			t.Fatal(err)
		}
		awaitDisk(t, s)
		damageLocal(t, o.Dir, key+".obj")
		if err := rewrite(&key); err != nil {
			t.Fatalf("%s: %v", key, err)
		}
		if got, err := get(t, client, key); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: %d bytes, %v", key, len(got), err)
		}
	}
}
