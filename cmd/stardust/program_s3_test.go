package main

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"io"
	"mime/multipart"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// These tests follow docs/reference/s3.md.

const encryptionHeader = "X-Amz-Server-Side-Encryption"

// serveBucket serves the database "db" with the bucket "data", and returns a caller who may do everything.
func serveBucket(p *program, flags string) *caller {
	p.t.Helper()
	c := p.s3Key("app")
	p.serve("db " + flags)
	c.want(200, "PUT /data", "")
	return c
}

func (c *caller) sdk() *awss3.Client {
	return awss3.New(awss3.Options{
		BaseEndpoint: aws.String(c.url), Region: c.region, UsePathStyle: true, Retryer: aws.NopRetryer{},
		Credentials: credentials.StaticCredentialsProvider{Value: c.key},
	})
}

// signV2 returns a signature of Version 2.
func (c *caller) signV2(text string) string {
	mac := hmac.New(sha1.New, []byte(c.key.SecretAccessKey))
	mac.Write([]byte(text))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// postForm uploads to the bucket "data" as a browser does. The policy allows 10 bytes, and the fields, which are
// pairs of a name and a value.
func (c *caller) postForm(content string, fields ...string) *reply {
	c.t.Helper()
	var body strings.Builder
	form := multipart.NewWriter(&body)
	conditions := `{"bucket":"data"},["content-length-range",0,10]`
	for i := 0; i < len(fields); i += 2 {
		conditions += fmt.Sprintf(`,{%q:%q}`, fields[i], fields[i+1])
		kit.Must(c.t, form.WriteField(fields[i], fields[i+1]))
	}
	expires := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	policy := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, `{"expiration":%q,"conditions":[%s]}`, expires, conditions))
	kit.Must(c.t, form.WriteField("AWSAccessKeyId", c.key.AccessKeyID), form.WriteField("policy", policy),
		form.WriteField("signature", c.signV2(policy)), form.WriteField("file", content), form.Close())
	return c.nobody().send("POST /data", strings.NewReader(body.String()), "Content-Type", form.FormDataContentType())
}

func contentMD5(text string) string {
	sum := md5.Sum([]byte(text))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// completion returns the document that completes an upload of parts with these ETags.
func completion(etags ...string) string {
	parts := ""
	for i, etag := range etags {
		parts += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etag)
	}
	return "<CompleteMultipartUpload>" + parts + "</CompleteMultipartUpload>"
}

func defaultEncryption(algorithm string) string {
	return "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>" + algorithm +
		"</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
}

func TestTheProgramTakesS3EncryptionOnlyForAnEncryptedDatabase(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "")
	c.want(200, "PUT /data/old", "plain").hasHeader(encryptionHeader, "")
	c.want(501, "PUT /data/state", "{}", encryptionHeader, "AES256").has("x-amz-server-side-encryption", "stardust clone FILE NEW --encrypt")
	c.want(501, "PUT /data?encryption", defaultEncryption("AES256")).has("--encrypt")
	c.want(404, "GET /data?encryption", "")
	c.want(404, "GET /data/state", "")
	p.stop()

	identity, err := age.GenerateX25519Identity()
	kit.Must(t, err)
	kit.Must(t, os.WriteFile(filepath.Join(p.dir, "identity"), []byte(identity.String()), 0o600))
	p.run("clone db sealed --encrypt --recipient " + identity.Recipient().String())
	p.serve("sealed --identity identity")

	// These are the requests of OpenTofu's backend, with encrypt and use_lockfile.
	const secret = `{"password": "kept from the disk"}`
	lock := []string{encryptionHeader, "AES256", "If-None-Match", "*"}
	c.want(200, "PUT /data/state.tflock", "{}", lock...)
	c.want(412, "PUT /data/state.tflock", "{}", lock...)
	c.want(200, "PUT /data/state", secret, encryptionHeader, "AES256").hasHeader(encryptionHeader, "AES256")
	c.want(200, "GET /data/state", "").is(secret).hasHeader(encryptionHeader, "AES256")
	c.want(204, "DELETE /data/state.tflock", "")

	c.want(200, "HEAD /data/old", "").hasHeader(encryptionHeader, "AES256")
	c.want(200, "PUT /data/old", "", "X-Amz-Copy-Source", "data/old", encryptionHeader, "AES256").hasHeader(encryptionHeader, "AES256")
	c.want(200, "POST /data/parts?uploads", "", encryptionHeader, "AES256").hasHeader(encryptionHeader, "AES256")
	c.postForm("posted", "key", "form", "x-amz-server-side-encryption", "AES256").hasStatus(204).hasHeader(encryptionHeader, "AES256")
	c.want(501, "PUT /data/kms", "x", encryptionHeader, "aws:kms").has("aws:kms")
	c.want(501, "PUT /data/kms", "x", encryptionHeader, "AES256", encryptionHeader+"-Aws-Kms-Key-Id", "key")
	c.want(404, "GET /data/kms", "")

	c.want(200, "PUT /data?encryption", defaultEncryption("AES256"))
	c.want(501, "PUT /data?encryption", defaultEncryption("aws:kms"))
	c.want(400, "PUT /data?encryption", "<ServerSideEncryptionConfiguration/>")
	c.want(204, "DELETE /data?encryption", "")
	got, err := c.sdk().GetBucketEncryption(t.Context(), &awss3.GetBucketEncryptionInput{Bucket: new("data")})
	kit.Must(t, err)
	rule := got.ServerSideEncryptionConfiguration.Rules[0]
	if rule.ApplyServerSideEncryptionByDefault.SSEAlgorithm != types.ServerSideEncryptionAes256 {
		t.Errorf("the bucket's default: %+v", rule)
	}
}

func TestTheProgramKeepsABucketsSettings(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	const (
		team = "<Tag><Key>team</Key><Value>web</Value></Tag>"
		cors = "<CORSConfiguration><CORSRule><AllowedOrigin>https://own.example</AllowedOrigin><AllowedMethod>PUT</AllowedMethod><AllowedHeader>*</AllowedHeader></CORSRule></CORSConfiguration>"
	)
	tagging := func(tags string) string { return "<Tagging><TagSet>" + tags + "</TagSet></Tagging>" }
	p := newProgram(t)
	c := serveBucket(p, "")
	preflight := func(status int, bucket, origin string) {
		t.Helper()
		p.nobody().want(status, "OPTIONS /"+bucket+"/key", "", "Origin", origin, "Access-Control-Request-Method", "PUT",
			"Access-Control-Request-Headers", "authorization,x-amz-date")
	}
	preflight(403, "data", "https://own.example")
	c.want(404, "GET /data?tagging", "").has("NoSuchTagSet")
	c.want(204, "PUT /data?tagging", tagging(team))
	c.want(200, "PUT /data?cors", cors)
	c.want(200, "PUT /data?lifecycle", expiryRule("<Expiration><Days>30</Days></Expiration>"))
	c.want(200, "PUT /tagged", "<CreateBucketConfiguration><Tags>"+team+"</Tags></CreateBucketConfiguration>")

	var many string
	for i := range 51 {
		many += fmt.Sprintf("<Tag><Key>%d</Key><Value/></Tag>", i)
	}
	c.want(400, "PUT /data?tagging", tagging(many)).has("50")
	c.want(400, "PUT /data?tagging", tagging(team+team))
	c.want(400, "PUT /refused", "<CreateBucketConfiguration><Tags>"+many+"</Tags></CreateBucketConfiguration>")
	c.want(404, "HEAD /refused", "")
	c.want(501, "PUT /data?lifecycle", expiryRule("<Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition>"))
	p.stop()

	confined := p.s3Key("confined --root /data/own")
	p.serve("db --cors-origin https://all.example")
	confined.want(403, "DELETE /data?tagging", "")
	c.want(200, "GET /data?tagging", "").has(team)
	c.want(200, "GET /tagged?tagging", "").has(team)
	c.want(200, "GET /data?lifecycle", "").has("<Days>30</Days>", "Enabled")
	c.want(200, "GET /data?cors", "").has("own.example")
	preflight(200, "data", "https://own.example")
	preflight(403, "data", "https://all.example")
	preflight(200, "tagged", "https://all.example")

	p.run("cp db /data /copied")
	p.run("mv db /tagged /moved")
	c.want(404, "GET /copied?lifecycle", "")
	c.want(404, "GET /copied?tagging", "")
	c.want(404, "GET /moved?tagging", "")

	for _, setting := range []string{"tagging", "lifecycle", "cors"} {
		c.want(204, "DELETE /data?"+setting, "")
	}
	c.want(404, "GET /data?tagging", "")
	c.want(404, "GET /data?lifecycle", "")
	preflight(403, "data", "https://own.example")
}

func expiryRule(action string) string {
	return "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>logs/</Prefix></Filter>" + action + "</Rule></LifecycleConfiguration>"
}

// The server first applies rules a minute after its start. That minute passes while the package's other tests run.
func TestTheProgramExpiresAnObjectByALifecycleRule(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	if need.Short(t) {
		t.Skip("it waits for a minute")
	}
	p := newProgram(t)
	c := serveBucket(p, "")
	c.want(200, "PUT /data/logs/old", "line")
	c.want(200, "PUT /data/kept", "line")
	c.want(200, "PUT /data?lifecycle", expiryRule("<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>"))
	p.stop()
	p.serve("db") // so the rule is there before that minute begins
	firstRound := time.After(time.Minute)
	t.Parallel()

	<-firstRound
	kit.Eventually(t, "the object has expired", func() bool { return c.send("HEAD /data/logs/old", nil).status == 404 })
	c.want(200, "GET /data/kept", "")
	c.want(200, "GET /data?versions&prefix=logs/", "").has("<Version>", "<DeleteMarker>")
}

func TestTheProgramStoresAPutWithoutALength(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "--max-upload 9MiB")
	put := func(key, content string, header ...string) *reply {
		t.Helper()
		return c.send("PUT /data/"+key, io.MultiReader(strings.NewReader(content)), header...)
	}
	for _, size := range []int{0, 5, 64 << 10, 8 << 20, 8<<20 + 1} {
		key, content := fmt.Sprint(size), strings.Repeat("0123456789", size/10+1)[:size]
		put(key, content, "Content-Md5", contentMD5(content), "Content-Type", "text/plain", "If-None-Match", "*").
			hasStatus(200).hasHeader("X-Amz-Object-Size", key)
		put(key, content+"x", "If-None-Match", "*").hasStatus(412)
		put(key, content+"x", "Content-Md5", contentMD5(content)).hasStatus(400).has("BadDigest")
		c.want(200, "GET /data/"+key, "").is(content).hasHeader("Content-Type", "text/plain")
	}
	put("large", strings.Repeat("x", 9<<20+1)).hasStatus(400).has("EntityTooLarge")
	c.want(404, "HEAD /data/large", "")
	c.want(200, "GET /data?uploads", "").lacks("<Upload>")
}

func TestTheProgramSaysWhyAKeyCannotBeAPath(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "")
	c.want(200, "PUT /data/dir/file", "x")
	for _, header := range [][]string{nil, {"X-Amz-Copy-Source", "data/dir/file"}} {
		c.want(501, "PUT /data/dir", "", header...).has("dir&quot; is a directory")
		c.want(501, "PUT /data/dir/file/a/b", "", header...).has("dir/file&quot; is a file")
		c.want(400, "PUT /data/a//b", "", header...).has("empty segment")
		c.want(400, "PUT /data/a/../b", "", header...).has("the segment &quot;..&quot;")
	}
	c.want(501, "PUT /data/dir/file/", "").has("dir/file&quot; is a file")
	c.want(400, "PUT /data/folder/", "content").has("ends in a slash")
	c.want(200, "GET /data?list-type=2", "").has("<KeyCount>1</KeyCount>")
}

func TestTheProgramListsObjects(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "")
	for _, key := range []string{"a", "b-1", "b-2", "c%20d"} {
		c.want(200, "PUT /data/"+key, "x")
	}
	var keys []string
	for token := new(""); token != nil; {
		page, err := c.sdk().ListObjectsV2(t.Context(), &awss3.ListObjectsV2Input{Bucket: new("data"), MaxKeys: new(int32(3)), ContinuationToken: token})
		kit.Must(t, err)
		if page.ContinuationToken == nil || *page.ContinuationToken != *token {
			t.Errorf("the page of the token %q names %v", *token, page.ContinuationToken)
		}
		for _, object := range page.Contents {
			keys = append(keys, *object.Key)
		}
		token = page.NextContinuationToken
	}
	if got := strings.Join(keys, ","); got != "a,b-1,b-2,c d" {
		t.Errorf("listed %s", got)
	}
	c.want(200, "GET /data?delimiter=-&marker=a&encoding-type=url", "").has("<Prefix>b-</Prefix>", "<Key>c%20d</Key>").lacks("<Key>a</Key>")
}

func TestTheProgramServesBuckets(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "")
	p.run("mkdir db /made")
	p.feed("from a command", "put db - /made/file")
	c.want(200, "GET /", "").has("<Name>data</Name>", "<Name>made</Name>")
	c.want(200, "GET /made/file", "").is("from a command")
	c.want(200, "HEAD /data", "").hasHeader("X-Amz-Bucket-Region", "us-east-1")
	c.want(200, "GET /data?location", "").has("LocationConstraint")
	c.want(200, "GET /data?acl", "").has("FULL_CONTROL")
	c.want(200, "PUT /data?acl", "", "X-Amz-Acl", "private")
	c.want(404, "GET /data?policy", "").has("NoSuchBucketPolicy")
	c.want(409, "DELETE /made", "").has("BucketNotEmpty")
	c.want(204, "DELETE /made/file", "")
	c.want(204, "DELETE /made", "")
	c.want(404, "HEAD /made", "")

	c.want(400, "PUT /data/key", "x", "X-Amz-Acl", "public-read").has("AccessControlListNotSupported")
	c.want(400, "PUT /data/key", "x", "X-Amz-Object-Lock-Legal-Hold", "ON").has("InvalidRequest")
	c.want(501, "PUT /data/key", "x", "X-Amz-Write-Offset-Bytes", "1")
	c.want(501, "PUT /data?versioning", "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>")
	for _, setting := range []string{"policy", "website", "object-lock"} {
		c.want(501, "PUT /data?"+setting, "<x/>")
	}
	c.want(404, "HEAD /data/key", "")
}

func TestTheProgramServesObjects(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "")
	etag := fmt.Sprintf(`"%x"`, md5.Sum([]byte("content")))
	c.want(200, "PUT /data/dir/a", "content", "Content-Type", "text/plain", "X-Amz-Meta-Who", "ann", "X-Amz-Tagging", "k=v").hasHeader("ETag", etag)
	if got := p.run("cat db /data/dir/a"); got != "content" {
		t.Errorf("the file has %q", got)
	}
	c.want(200, "HEAD /data/dir/a", "").hasHeader("X-Amz-Meta-Who", "ann").hasHeader("Content-Type", "text/plain")
	c.want(206, "GET /data/dir/a", "", "Range", "bytes=1-3").is("ont")
	c.want(304, "GET /data/dir/a", "", "If-None-Match", etag)
	c.want(200, "GET /data/dir/a?response-content-language=de", "").hasHeader("Content-Language", "de")
	c.want(200, "GET /data/dir/a?attributes", "", "X-Amz-Object-Attributes", "ObjectSize").has("<ObjectSize>7<")

	c.want(412, "PUT /data/dir/a", "x", "If-Match", `"other"`)
	c.want(412, "DELETE /data/dir/a", "", "If-Match", `"other"`)
	c.want(400, "PUT /data/dir/a", "x", "X-Amz-Checksum-Crc32", "AAAAAA==").has("BadDigest")
	c.want(200, "PUT /data/copy", "", "X-Amz-Copy-Source", "data/dir/a", "If-None-Match", "*")
	c.want(412, "PUT /data/copy", "", "X-Amz-Copy-Source", "data/dir/a", "If-None-Match", "*")
	c.want(200, "GET /data/copy", "").is("content").hasHeader("ETag", etag).hasHeader("X-Amz-Meta-Who", "ann")

	c.want(200, "GET /data/copy?tagging", "").has("<Key>k</Key>")
	c.want(200, "PUT /data/copy?tagging", "<Tagging><TagSet><Tag><Key>new</Key><Value/></Tag></TagSet></Tagging>")
	c.want(200, "GET /data/copy?tagging", "").has("<Key>new</Key>").lacks("<Key>k</Key>")
	c.want(204, "DELETE /data/copy?tagging", "")
	c.want(200, "GET /data/copy?tagging", "").lacks("<Key>")
	p.feed("by other means", "put db - /data/copy")
	c.want(200, "GET /data/copy", "").is("by other means").hasHeader("X-Amz-Meta-Who", "")

	for _, algorithm := range []types.ChecksumAlgorithm{"CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"} {
		_, err := c.sdk().PutObject(t.Context(), &awss3.PutObjectInput{
			Bucket: new("data"), Key: new("summed"), Body: strings.NewReader("x"), ChecksumAlgorithm: algorithm,
		})
		kit.Must(t, err)
		stored := c.want(200, "HEAD /data/summed", "", "X-Amz-Checksum-Mode", "ENABLED")
		if stored.header.Get("X-Amz-Checksum-"+string(algorithm)) == "" {
			t.Errorf("no %s is stored: %v", algorithm, stored.header)
		}
	}

	c.postForm("posted", "key", "form").hasStatus(204)
	c.postForm("more than the policy allows", "key", "form").hasStatus(400)
	c.want(200, "GET /data/form", "").is("posted")
	c.want(200, "PUT /data/folder/", "")

	deletion := "<Delete><Object><Key>dir/a</Key></Object><Object><Key>copy</Key></Object><Object><Key>summed</Key></Object></Delete>"
	c.want(200, "POST /data?delete", deletion, "Content-Md5", contentMD5(deletion)).lacks("<Error>")
	if got := strings.Fields(p.run("ls db /data")); len(got) != 2 || !strings.HasPrefix(got[0], "folder") || got[1] != "form" {
		t.Errorf("the bucket's directory has %q", got)
	}
}

func TestTheProgramServesUploadsInParts(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "")
	begin := func() string { return c.want(200, "POST /data/big?uploads", "").find("<UploadId>(.*?)<") }
	first := strings.Repeat("x", 5<<20)
	c.want(200, "PUT /data/source", "the end")
	id := begin()
	uploaded := c.want(200, "PUT /data/big?partNumber=1&uploadId="+id, first).header.Get("ETag")
	copied := c.want(200, "PUT /data/big?partNumber=2&uploadId="+id, "", "X-Amz-Copy-Source", "data/source").find("<ETag>(.*?)<")
	c.want(200, "GET /data/big?uploadId="+id, "").has("<PartNumber>2<")
	c.want(200, "GET /data?uploads", "").has(id)
	c.want(200, "POST /data/big?uploadId="+id, completion(uploaded, copied), "If-None-Match", "*")
	c.want(200, "GET /data/big", "").is(first + "the end")
	c.want(206, "GET /data/big?partNumber=2", "").is("the end")

	id = begin()
	c.want(204, "DELETE /data/big?uploadId="+id, "")
	c.want(404, "GET /data/big?uploadId="+id, "")
	id = begin()
	p.stop()
	p.serve("db")
	c.want(404, "GET /data/big?uploadId="+id, "")
}

func TestTheProgramServesVersions(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "")
	const versionID = "X-Amz-Version-Id"
	c.want(200, "PUT /data?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	c.want(200, "GET /data?versioning", "").has("Enabled")
	first := c.want(200, "PUT /data/key", "one").header.Get(versionID)
	second := c.want(200, "PUT /data/key", "two").header.Get(versionID)
	marker := c.want(204, "DELETE /data/key", "").hasHeader("X-Amz-Delete-Marker", "true").header.Get(versionID)
	c.want(200, "GET /data?versions", "").has(first, second, "<DeleteMarker>")
	c.want(200, "GET /data/key?versionId="+first, "").is("one")

	c.want(204, "DELETE /data/key?versionId="+marker, "")
	c.want(200, "GET /data/key", "").is("two")
	c.want(204, "DELETE /data/key?versionId="+second, "")
	c.want(200, "GET /data/key", "").is("one")
	c.want(404, "GET /data/key?versionId="+second, "")
	revision, _, _ := strings.Cut(second, ".")
	if got := p.run("cat db /data/key --at " + revision); got != "two" {
		t.Errorf("the owner gets %q of a hidden version", got)
	}
}

func TestTheProgramChecksS3Signatures(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := serveBucket(p, "")
	c.want(200, "PUT /data/own/key", "content")
	presigned, err := awss3.NewPresignClient(c.sdk()).PresignGetObject(t.Context(), &awss3.GetObjectInput{Bucket: new("data"), Key: new("own/key")})
	kit.Must(t, err)
	expires := time.Now().Add(time.Hour).Unix()
	signature := url.QueryEscape(c.signV2(fmt.Sprintf("GET\n\n\n%d\n/data/own/key", expires)))
	version2 := fmt.Sprintf("/data/own/key?AWSAccessKeyId=app&Expires=%d&Signature=%s", expires, signature)
	anybody := p.nobody()
	anybody.want(200, "GET "+presigned.URL, "").is("content")
	anybody.want(200, "GET "+version2, "").is("content")
	anybody.want(403, "DELETE "+presigned.URL, "")
	anybody.want(401, "GET /data/own/key", "")
	anybody.want(400, "GET /data/own/key", "", "Authorization", "AWS app:c2ln").has("InvalidRequest")
	p.signingAs("app", "wrong").want(403, "GET /data/own/key", "").has("SignatureDoesNotMatch")

	reader := p.s3Key("reader --read-only --root /data/own")
	kit.Eventually(t, "a new key works", func() bool { return reader.send("GET /data/own/key", nil).status == 200 })
	reader.want(200, "GET /data?list-type=2&prefix=own/", "").has("own/key")
	reader.want(403, "PUT /data/own/key", "x")
	reader.want(403, "HEAD /data", "")
	p.run("token rm accounts app")
	kit.Eventually(t, "a removed key has stopped", func() bool { return anybody.send("GET "+presigned.URL, nil).status == 403 })
	p.stop()

	c = p.s3Key("app")
	p.serve("db --region eu-1 --base-path /files --read-only")
	c.want(400, "GET /files/data/own/key", "").has("eu-1")
	c.region = "eu-1"
	c.want(200, "GET /files/data/own/key", "").is("content")
	c.want(200, "GET /files/data?location", "").has("eu-1")
	c.want(403, "PUT /files/data/own/key", "x")
}

func TestTheProgramServesSeveralDatabasesAsBuckets(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c, owner := p.s3Key("app"), p.token("owner")
	p.serve("photos.db notes.db --cors-origin https://all.example")
	c.want(200, "PUT /photos/dir/a", "content")
	c.want(200, "PUT /notes/copy", "", "X-Amz-Copy-Source", "photos/dir/a")
	owner.want(200, "GET /notes/v1/files/copy", "").is("content")
	c.want(200, "GET /photos/dir/a", "", "Origin", "https://all.example").hasHeader("Access-Control-Allow-Origin", "https://all.example")
	// A database's root has no attributes to keep settings in.
	c.want(501, "PUT /photos?lifecycle", expiryRule("<Expiration><Days>30</Days></Expiration>"))
	c.want(501, "PUT /photos?tagging", "<Tagging><TagSet/></Tagging>")
	c.want(501, "PUT /photos/key", "x", encryptionHeader, "AES256").has("--encrypt")
}
