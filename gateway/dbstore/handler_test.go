package dbstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// serve serves a database and returns a client for it.
func serve(t *testing.T, db *stardust.DB, options s3.Options) *awss3.Client {
	t.Helper()
	options.Credentials = map[string]string{"access": "secret", "reader": "secret"}
	handler, err := dbstore.NewHandler(db, options)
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
	return client(server.URL, "access")
}

func client(url, access string) *awss3.Client {
	return awss3.New(awss3.Options{
		BaseEndpoint: aws.String(url), Region: "us-east-1", UsePathStyle: true, Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(access, "secret", ""),
	})
}

func codeOf(err error) string {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return api.ErrorCode()
	}
	return ""
}

func put(t *testing.T, c *awss3.Client, key, data string) *awss3.PutObjectOutput {
	t.Helper()
	out, err := c.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: aws.String("data"), Key: aws.String(key), Body: strings.NewReader(data)})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func get(t *testing.T, c *awss3.Client, in *awss3.GetObjectInput) string {
	t.Helper()
	in.Bucket = aws.String("data")
	out, err := c.GetObject(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Body.Close()
	text, err := io.ReadAll(out.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// What one view of the database writes, the other reads, under the same name.
func TestObjectsAreFilesAndFilesAreObjects(t *testing.T) {
	db := openDB(t)
	c := serve(t, db, s3.Options{})
	if _, err := c.CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: aws.String("data")}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.PutObject(t.Context(), &awss3.PutObjectInput{
		Bucket: aws.String("data"), Key: aws.String("dir/a.txt"), Body: strings.NewReader("from S3"),
		ContentType: aws.String("text/plain"), Metadata: map[string]string{"who": "me"}, Tagging: aws.String("k=v"),
	}); err != nil {
		t.Fatal(err)
	}
	record, err := nodes.Resolve(db.Tree(), "data/dir/a.txt")
	if err != nil || record.Size != 7 {
		t.Fatalf("%+v, %v", record, err)
	}
	d, err := nodes.LatestAttributes(db, record.Entity)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"contentType":"text/plain"`, `"who":"me"`, `"stardust/tags":{"k":"v"}`} {
		if text, _ := d.JSON(); !strings.Contains(string(text), want) {
			t.Errorf("the attributes %s have no %s", text, want)
		}
	}
	// A directory that another program makes is a bucket at once.
	if _, err := db.Tree().Put("other/b.txt", strings.NewReader("from the tree"), &stardust.PutOptions{Parents: true}); err != nil {
		t.Fatal(err)
	}
	buckets, err := c.ListBuckets(t.Context(), &awss3.ListBucketsInput{})
	if err != nil || len(buckets.Buckets) != 2 || *buckets.Buckets[1].Name != "other" {
		t.Errorf("%+v, %v", buckets, err)
	}
	out, err := c.GetObject(t.Context(), &awss3.GetObjectInput{Bucket: aws.String("other"), Key: aws.String("b.txt"), Range: aws.String("bytes=5-7")})
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(out.Body); err != nil || string(text) != "the" {
		t.Errorf("%q, %v", text, err)
	}
	if _, err := c.DeleteBucket(t.Context(), &awss3.DeleteBucketInput{Bucket: aws.String("other")}); codeOf(err) != "BucketNotEmpty" {
		t.Error(err)
	}
	if _, err := c.HeadBucket(t.Context(), &awss3.HeadBucketInput{Bucket: aws.String("missing")}); codeOf(err) != "NotFound" {
		t.Error(err)
	}
	if _, err := c.CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: aws.String("other")}); err != nil {
		t.Error(err)
	}
	// A copy moves no bytes and keeps the object's metadata.
	if _, err := c.CopyObject(t.Context(), &awss3.CopyObjectInput{Bucket: aws.String("data"), Key: aws.String("copy"), CopySource: aws.String("data/dir/a.txt")}); err != nil {
		t.Fatal(err)
	}
	head, err := c.HeadObject(t.Context(), &awss3.HeadObjectInput{Bucket: aws.String("data"), Key: aws.String("copy")})
	if err != nil || *head.ContentType != "text/plain" || head.Metadata["who"] != "me" {
		t.Errorf("%+v, %v", head, err)
	}
	if copied, err := nodes.Resolve(db.Tree(), "data/copy"); err != nil || copied.Digest != record.Digest {
		t.Errorf("%+v, %v", copied, err)
	}
}

// To restore a version, S3 clients check whether there are versions, then copy the old one
// over the current or deleted object.
func TestAVersionIsBroughtBackByACopy(t *testing.T) {
	c := serve(t, openDB(t), s3.Options{})
	bucket, key := aws.String("data"), aws.String("key")
	if _, err := c.CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: bucket}); err != nil {
		t.Fatal(err)
	}
	status, err := c.GetBucketVersioning(t.Context(), &awss3.GetBucketVersioningInput{Bucket: bucket})
	if err != nil || status.Status != types.BucketVersioningStatusEnabled {
		t.Errorf("versioning: %+v, %v", status, err)
	}
	for asked, want := range map[types.BucketVersioningStatus]string{"Enabled": "", "Suspended": "NotImplemented", "x": "MalformedXML"} {
		_, err := c.PutBucketVersioning(t.Context(), &awss3.PutBucketVersioningInput{Bucket: bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: asked}})
		if codeOf(err) != want {
			t.Errorf("asked for %s: %v", asked, err)
		}
	}
	first := *put(t, c, "key", "one").VersionId
	put(t, c, "key", "two")
	for _, deleted := range []bool{false, true} {
		if deleted {
			if _, err := c.DeleteObject(t.Context(), &awss3.DeleteObjectInput{Bucket: bucket, Key: key}); err != nil {
				t.Fatal(err)
			}
		}
		out, err := c.CopyObject(t.Context(), &awss3.CopyObjectInput{Bucket: bucket, Key: key, CopySource: aws.String("data/key?versionId=" + first)})
		if err != nil || aws.ToString(out.CopySourceVersionId) != first {
			t.Fatalf("deleted %v: %+v, %v", deleted, out, err)
		}
		if got := get(t, c, &awss3.GetObjectInput{Key: key}); got != "one" {
			t.Errorf("deleted %v: %q came back", deleted, got)
		}
	}
	// Only the tags of the latest version can be changed.
	for version, want := range map[string]string{first: "NotImplemented", "999999": "NoSuchVersion"} {
		if _, err := c.DeleteObjectTagging(t.Context(), &awss3.DeleteObjectTaggingInput{Bucket: bucket, Key: key, VersionId: &version}); codeOf(err) != want {
			t.Errorf("deleting tags of %s: %v, want %s", version, err, want)
		}
	}
}

func TestEveryVersionIsListedAndRead(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	var ids []string
	for _, text := range []string{"one", "two", "three"} {
		ids = append(ids, aws.ToString(put(t, c, "key", text).VersionId))
	}
	put(t, c, "other", "x")
	var seen []string
	in := &awss3.ListObjectVersionsInput{Bucket: aws.String("data"), MaxKeys: aws.Int32(1)}
	for range 10 {
		page, err := c.ListObjectVersions(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range page.Versions {
			seen = append(seen, *v.Key+" "+*v.VersionId)
			if want := len(seen) == 1 || len(seen) == 4; *v.IsLatest != want {
				t.Errorf("%s: latest %v", seen, *v.IsLatest)
			}
		}
		if !*page.IsTruncated {
			break
		}
		in.KeyMarker, in.VersionIdMarker = page.NextKeyMarker, page.NextVersionIdMarker
	}
	if len(seen) != 4 || seen[0] != "key "+ids[2] || seen[1] != "key "+ids[1] || seen[2] != "key "+ids[0] {
		t.Errorf("listed %q, want the versions %q", seen, ids)
	}
	for i, want := range []string{"one", "two", "three"} {
		if got := get(t, c, &awss3.GetObjectInput{Key: aws.String("key"), VersionId: &ids[i]}); got != want {
			t.Errorf("version %s is %q", ids[i], got)
		}
	}
	if _, err := c.DeleteObject(t.Context(), &awss3.DeleteObjectInput{Bucket: aws.String("data"), Key: aws.String("key")}); err != nil {
		t.Fatal(err)
	}
	if got := get(t, c, &awss3.GetObjectInput{Key: aws.String("key"), VersionId: &ids[0]}); got != "one" {
		t.Errorf("after the delete, the first version is %q", got)
	}
	_, err := c.GetObject(t.Context(), &awss3.GetObjectInput{Bucket: aws.String("data"), Key: aws.String("key"), VersionId: aws.String("999999")})
	if codeOf(err) != "NoSuchVersion" {
		t.Error(err)
	}
}

func TestConditionsAreCheckedWithinTheCommit(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	first := put(t, c, "key", "one")
	second := put(t, c, "key", "two")
	for name, err := range map[string]error{
		"put over an older ETag": func() error {
			_, err := c.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: aws.String("data"), Key: aws.String("key"), Body: strings.NewReader("x"), IfMatch: first.ETag})
			return err
		}(),
		"create over an object": func() error {
			_, err := c.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: aws.String("data"), Key: aws.String("key"), Body: strings.NewReader("x"), IfNoneMatch: aws.String("*")})
			return err
		}(),
		"delete of an older ETag": func() error {
			_, err := c.DeleteObject(t.Context(), &awss3.DeleteObjectInput{Bucket: aws.String("data"), Key: aws.String("key"), IfMatch: first.ETag})
			return err
		}(),
	} {
		if codeOf(err) != "PreconditionFailed" {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got := get(t, c, &awss3.GetObjectInput{Key: aws.String("key")}); got != "two" {
		t.Errorf("the object is %q", got)
	}
	if _, err := c.DeleteObject(t.Context(), &awss3.DeleteObjectInput{Bucket: aws.String("data"), Key: aws.String("key"), IfMatch: second.ETag}); err != nil {
		t.Error(err)
	}
}

func TestFoldersStayUntilTheyAreDeleted(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	list := func() (keys []string) {
		t.Helper()
		out, err := c.ListObjectsV2(t.Context(), &awss3.ListObjectsV2Input{Bucket: aws.String("data")})
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range out.Contents {
			keys = append(keys, *o.Key)
		}
		return keys
	}
	remove := func(key string) {
		t.Helper()
		if _, err := c.DeleteObject(t.Context(), &awss3.DeleteObjectInput{Bucket: aws.String("data"), Key: aws.String(key)}); err != nil {
			t.Fatal(err)
		}
	}
	put(t, c, "folder/", "")
	put(t, c, "folder/file", "x")
	put(t, c, "made/on/the/way", "x")
	remove("made/on/the/way")
	remove("folder/file")
	if got := list(); len(got) != 1 || got[0] != "folder/" {
		t.Errorf("listed %q", got)
	}
	remove("folder/")
	if got := list(); len(got) != 0 {
		t.Errorf("listed %q", got)
	}
	_, err := c.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: aws.String("data"), Key: aws.String("folder/"), Body: strings.NewReader("bytes")})
	if codeOf(err) != "InvalidArgument" {
		t.Error(err)
	}
}

func TestPartsBecomeOnePayloadWhoseChunksAreStoredOnce(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	created, err := c.CreateMultipartUpload(t.Context(), &awss3.CreateMultipartUploadInput{Bucket: aws.String("data"), Key: aws.String("big"), ContentType: aws.String("x/y")})
	if err != nil {
		t.Fatal(err)
	}
	var parts []types.CompletedPart
	var want bytes.Buffer
	for number := int32(1); number <= 3; number++ {
		data := noise.Bytes(uint64(number), 6<<20)
		want.Write(data)
		part, err := c.UploadPart(t.Context(), &awss3.UploadPartInput{
			Bucket: aws.String("data"), Key: aws.String("big"), UploadId: created.UploadId, PartNumber: aws.Int32(number), Body: bytes.NewReader(data),
		})
		if err != nil {
			t.Fatal(err)
		}
		parts = append(parts, types.CompletedPart{PartNumber: aws.Int32(number), ETag: part.ETag})
	}
	before, err := db.Info()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.CompleteMultipartUpload(t.Context(), &awss3.CompleteMultipartUploadInput{
		Bucket: aws.String("data"), Key: aws.String("big"), UploadId: created.UploadId, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	}); err != nil {
		t.Fatal(err)
	}
	after, err := db.Info()
	if err != nil {
		t.Fatal(err)
	}
	if got := get(t, c, &awss3.GetObjectInput{Key: aws.String("big")}); got != want.String() {
		t.Errorf("%d bytes came back, want %d", len(got), want.Len())
	}
	if more := after.ChunkBytes - before.ChunkBytes; more > int64(want.Len())/10 {
		t.Errorf("completing stored %d more bytes of %d", more, want.Len())
	}
	// The parts cost space until they are forgotten, and would keep the object's chunks.
	report, err := db.Forget(t.Context(), &stardust.ForgetOptions{Unnamed: true})
	if err != nil || report.Payloads != 3 || report.LeftBytes != int64(want.Len()) {
		t.Errorf("forgetting the parts: %+v, %v", report, err)
	}
	if got := get(t, c, &awss3.GetObjectInput{Key: aws.String("big")}); got != want.String() {
		t.Errorf("without the parts %d bytes came back, want %d", len(got), want.Len())
	}
	deleteKey(t, c, "big", false)
	if report, err := db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil || report.LeftBytes != 0 {
		t.Errorf("forgetting the object: %+v, %v", report, err)
	}
}

func TestKeysDoWhatAuthorizeAllows(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	options := s3.Options{
		Credentials: map[string]string{"access": "secret", "reader": "secret"},
		Authorize: func(_ context.Context, a s3.Access) bool {
			return a.AccessKey == "access" || !a.Write && (a.Bucket == "" || strings.HasPrefix(a.Key, "public/"))
		},
	}
	handler, err := dbstore.NewHandler(db, options)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	defer server.Close()
	owner, reader := client(server.URL, "access"), client(server.URL, "reader")
	put(t, owner, "public/a", "open")
	put(t, owner, "private/a", "secret")
	if got := get(t, reader, &awss3.GetObjectInput{Key: aws.String("public/a")}); got != "open" {
		t.Errorf("%q", got)
	}
	bucket := aws.String("data")
	for name, call := range map[string]func() error{
		"read": func() error {
			_, err := reader.GetObject(t.Context(), &awss3.GetObjectInput{Bucket: bucket, Key: aws.String("private/a")})
			return err
		},
		"write": func() error {
			_, err := reader.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: bucket, Key: aws.String("public/a"), Body: strings.NewReader("x")})
			return err
		},
		"list": func() error {
			_, err := reader.ListObjectsV2(t.Context(), &awss3.ListObjectsV2Input{Bucket: bucket})
			return err
		},
		"copy": func() error {
			_, err := reader.CopyObject(t.Context(), &awss3.CopyObjectInput{Bucket: bucket, Key: aws.String("public/b"), CopySource: aws.String("data/private/a")})
			return err
		},
	} {
		if err := call(); codeOf(err) != "AccessDenied" {
			t.Errorf("%s: %v", name, err)
		}
	}
	deleted, err := reader.DeleteObjects(t.Context(), &awss3.DeleteObjectsInput{Bucket: bucket, Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: aws.String("public/a")}}}})
	if err != nil || len(deleted.Errors) != 1 || *deleted.Errors[0].Code != "AccessDenied" {
		t.Errorf("%+v, %v", deleted, err)
	}
	if got := get(t, owner, &awss3.GetObjectInput{Key: aws.String("public/a")}); got != "open" {
		t.Errorf("%q", got)
	}
}

// Such a directory may be a user's whole tree.
func TestADeleteLeavesDirectoriesThatSomebodyMade(t *testing.T) {
	db := openDB(t)
	bucket, _, err := nodes.MakeDirectories(db.Tree(), "data")
	if err == nil {
		_, err = db.Tree().Create(stardust.NewNode{Parent: bucket.Entity, Name: "home"}, stardust.NewNode{Parent: bucket.Entity, Name: "work"})
	}
	if err != nil {
		t.Fatal(err)
	}
	c := serve(t, db, s3.Options{})
	put(t, c, "home/on/the/way", "x")
	deleteKey(t, c, "home/on/the/way", false)
	for path, stays := range map[string]bool{"data/home": true, "data/home/on": false} {
		if _, err := nodes.Resolve(db.Tree(), path); (err == nil) != stays {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestContentFromAnotherProgramHasNoOldEncodingOrChecksum(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	tree, c := db.Tree(), serve(t, db, s3.Options{})
	plain, err := tree.Put("plain", strings.NewReader("plain"), nil)
	if err != nil {
		t.Fatal(err)
	}
	patch, err := stardust.Parse(fmt.Appendf(nil, `{"stardust/object/digest": {"#sha256": "%v"}}`, plain.Digest), stardust.JSON)
	if err != nil {
		t.Fatal(err)
	}
	for key, write := range map[string]func(entity int64) (any, error){
		"put":    func(int64) (any, error) { return tree.PutPublished("data/put", plain.Digest, nil) },
		"update": func(entity int64) (any, error) { return tree.Update(entity, plain.Digest, 0) },
		"patch":  func(entity int64) (any, error) { return db.Patch(entity, patch, 0) },
		"import": func(int64) (any, error) {
			return tree.Import(t.Context(), fstest.MapFS{"data/import": {Data: []byte("plain")}}, "/", nil)
		},
	} {
		_, put := c.PutObject(t.Context(), &awss3.PutObjectInput{
			Bucket: new("data"), Key: &key, Body: strings.NewReader("packed"),
			ContentEncoding: new("gzip"), ContentType: new("text/css"), ChecksumAlgorithm: "CRC32",
		})
		record, resolved := nodes.Resolve(tree, "data/"+key)
		_, written := write(record.Entity)
		head, err := c.HeadObject(t.Context(), &awss3.HeadObjectInput{Bucket: new("data"), Key: &key, ChecksumMode: "ENABLED"})
		if err := errors.Join(put, resolved, written, err); err != nil {
			t.Fatal(err)
		}
		if head.ContentEncoding != nil || head.ChecksumCRC32 != nil || *head.ContentType != "text/css" {
			t.Errorf("%s: encoding %v, checksum %v, type %s", key, head.ContentEncoding, head.ChecksumCRC32, *head.ContentType)
		}
	}
}

func TestACopyIsNoMoreReadableThanItsOriginal(t *testing.T) {
	db := openDB(t)
	private := &stardust.FileAttributes{HasMode: true, Mode: 0o600}
	if _, err := db.Tree().Put("data/key", strings.NewReader("secret"), &stardust.PutOptions{Parents: true, File: private}); err != nil {
		t.Fatal(err)
	}
	if _, err := serve(t, db, s3.Options{}).CopyObject(t.Context(), &awss3.CopyObjectInput{Bucket: new("data"), Key: new("copy"), CopySource: new("data/key")}); err != nil {
		t.Fatal(err)
	}
	copied, err := nodes.Resolve(db.Tree(), "data/copy")
	if err != nil {
		t.Fatal(err)
	}
	if kept, err := nodes.FileAttributes(db.Tree(), copied.Entity); err != nil || kept.Mode != private.Mode {
		t.Errorf("%+v, %v", kept, err)
	}
}

func TestAKeyThatIsRevokedDuringItsUploadWritesNothing(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	var revoked atomic.Bool
	c := serve(t, db, s3.Options{Authorize: func(context.Context, s3.Access) bool { return !revoked.Swap(true) }})
	_, err := c.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: new("data"), Key: new("key"), Body: strings.NewReader("late")})
	if _, missing := nodes.Resolve(db.Tree(), "data/key"); codeOf(err) != "AccessDenied" || missing == nil {
		t.Errorf("%v, %v", err, missing)
	}
}

func TestACopyOfAWholeObjectHasAProgramsAttributes(t *testing.T) {
	db, ctx, bucket := openDB(t), t.Context(), aws.String("docs")
	c := serve(t, db, s3.Options{})
	const label = "id 12345678901234567890123"
	labels, err := stardust.Parse([]byte(label), stardust.DUST)
	_, errFile := db.Tree().WriteFile("docs/large", make([]byte, 5<<20+1), &stardust.PutOptions{Parents: true, Attributes: labels})
	_, errEmpty := db.Tree().WriteFile("docs/empty", nil, &stardust.PutOptions{Attributes: labels})
	_, errFolder := db.Tree().Mkdir("docs/folder", &stardust.MkdirOptions{Attributes: labels})
	kit.Must(t, err, errFile, errEmpty, errFolder)
	for _, key := range []string{"empty", "folder/"} {
		_, err := c.CopyObject(ctx, &awss3.CopyObjectInput{Bucket: bucket, Key: aws.String("copied-" + key), CopySource: aws.String("docs/" + key)})
		kit.Must(t, err)
	}
	for key, ranges := range map[string][]string{"whole": {"0-5242879", "5242880-5242880"}, "piece": {"0-9"}} {
		upload, err := c.CreateMultipartUpload(ctx, &awss3.CreateMultipartUploadInput{Bucket: bucket, Key: &key, ChecksumAlgorithm: types.ChecksumAlgorithmCrc32})
		kit.Must(t, err)
		var parts types.CompletedMultipartUpload
		for i, span := range ranges {
			number := aws.Int32(int32(i + 1))
			part, err := c.UploadPartCopy(ctx, &awss3.UploadPartCopyInput{
				Bucket: bucket, Key: &key, UploadId: upload.UploadId, PartNumber: number,
				CopySource: aws.String("docs/large"), CopySourceRange: aws.String("bytes=" + span),
			})
			kit.Must(t, err)
			parts.Parts = append(parts.Parts, types.CompletedPart{PartNumber: number, ETag: part.CopyPartResult.ETag, ChecksumCRC32: part.CopyPartResult.ChecksumCRC32})
		}
		_, err = c.CompleteMultipartUpload(ctx, &awss3.CompleteMultipartUploadInput{Bucket: bucket, Key: &key, UploadId: upload.UploadId, MultipartUpload: &parts})
		kit.Must(t, err)
	}
	for key, want := range map[string]bool{"copied-empty": true, "copied-folder": true, "whole": true, "piece": false} {
		all, err := db.Tree().Attributes("docs/" + key)
		if err != nil || strings.Contains(all.String(), label) != want {
			t.Errorf("%s: %v, %v", key, all, err)
		}
	}
}
