package dbstore_test

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
)

// requests sends plain requests about the bucket "data", also those that no SDK would.
type requests struct {
	t       *testing.T
	db      *stardust.DB
	handler http.Handler
}

func newRequests(t *testing.T) requests {
	t.Helper()
	db := openDB(t)
	makeBucket(t, db, "data")
	handler, err := dbstore.NewHandler(db, s3.Options{Anonymous: true, MinPartSize: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = handler.Close(t.Context()) })
	return requests{t, db, handler}
}

// reply is an answer's header and body.
type reply struct {
	http.Header
	body string
}

// all returns the texts of the elements of a name, with spaces between them.
func (r reply) all(element string) string {
	var texts []string
	for _, m := range regexp.MustCompile("<"+element+">([^<]*)").FindAllStringSubmatch(r.body, -1) {
		texts = append(texts, m[1])
	}
	return strings.Join(texts, " ")
}

func (r reply) version() string { return r.Get("X-Amz-Version-Id") }

func (q requests) want(status int, method, target, body string, header ...string) reply {
	q.t.Helper()
	r := httptest.NewRequestWithContext(q.t.Context(), method, "/data/"+target, strings.NewReader(body))
	sum := md5.Sum([]byte(body))
	r.Header.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	q.handler.ServeHTTP(w, r)
	if w.Code != status {
		q.t.Errorf("%s %s %q: %d %s, want %d", method, target, header, w.Code, w.Body, status)
	}
	got := reply{make(http.Header), w.Body.String()}
	for name, values := range w.Header() {
		got.Set(name, values[0])
	}
	return got
}

// complete uploads parts, with their CRC32s if there are any, and returns the answer to the completion.
func (q requests) complete(status int, key string, parts, sums []string, header ...string) reply {
	q.t.Helper()
	var algorithm []string
	if sums != nil {
		algorithm = []string{"X-Amz-Checksum-Algorithm", "CRC32"}
	}
	target, list := key+"?uploadId="+q.want(200, "POST", key+"?uploads", "", algorithm...).all("UploadId"), ""
	for i, part := range parts {
		var sum []string
		if list += "<Part>"; sums != nil {
			sum, list = []string{"X-Amz-Checksum-Crc32", sums[i]}, list+"<ChecksumCRC32>"+sums[i]+"</ChecksumCRC32>"
		}
		etag := q.want(200, "PUT", fmt.Sprint(target, "&partNumber=", i+1), part, sum...).Get("ETag")
		list += fmt.Sprintf("<PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etag)
	}
	return q.want(status, "POST", target, "<CompleteMultipartUpload>"+list+"</CompleteMultipartUpload>", header...)
}

func (q requests) revision() int64 {
	q.t.Helper()
	now, err := q.db.Snapshot()
	if err != nil {
		q.t.Fatal(err)
	}
	return now.Revision()
}

func same(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestOddRequestsGetAnErrorAndStoreNothing(t *testing.T) {
	q := newRequests(t)
	q.want(200, "PUT", "a", "content")
	before := q.revision()
	for _, c := range []struct {
		status         int
		code           string
		method, target string
		header         []string
	}{
		{501, "NotImplemented", "PUT", "a", []string{"X-Amz-Write-Offset-Bytes", "7"}},
		{501, "NotImplemented", "PUT", "a", []string{"Content-Range", "bytes 7-7/8"}},
		{501, "NotImplemented", "GET", "a", []string{"X-Amz-Server-Side-Encryption-Customer-Key", "a2V5"}},
		{501, "NotImplemented", "PUT", "b", []string{"X-Amz-Server-Side-Encryption", "AES256"}},
		{501, "NotImplemented", "PUT", "?policy", nil},
		{400, "AccessControlListNotSupported", "PUT", "b", []string{"X-Amz-Acl", "public-read"}},
		{400, "InvalidRequest", "PUT", "a?retention", nil},
		{400, "InvalidRequest", "GET", "a?legal-hold", nil},
		{400, "InvalidRequest", "PUT", "b", []string{"Authorization", "AWS access:c2ln"}},
		{400, "InvalidArgument", "PUT", "b", []string{"X-Amz-Meta-Name", "caf\xe9"}},
		{400, "InvalidArgument", "POST", "b?uploads", []string{"Content-Disposition", "\xff"}},
		{400, "InvalidArgument", "PUT", "folder/", nil},
		{400, "InvalidArgument", "DELETE", "a", []string{"X-Amz-If-Match-Size", "-1"}},
		{400, "InvalidArgument", "GET", "a?attributes", []string{"X-Amz-Object-Attributes", "ObjectParts", "X-Amz-Max-Parts", "-1"}},
		{416, "InvalidRange", "GET", "a", []string{"Range", "bytes=99999999999999999999-"}},
	} {
		same(t, fmt.Sprint(c), q.want(c.status, c.method, c.target, "x", c.header...).all("Code"), c.code)
	}
	if q.revision() != before {
		t.Error("something was stored")
	}
}

func TestContentEncodingComesBackAsItWasSent(t *testing.T) {
	q := newRequests(t)
	for sent, want := range map[string]string{"deflate, gzip": "deflate, gzip", "a,b": "a,b", "aws-chunked, gzip": "gzip", "gzip, aws-chunked": "gzip"} {
		q.want(200, "PUT", "a", "", "Content-Encoding", sent)
		same(t, sent, q.want(200, "HEAD", "a", "").Get("Content-Encoding"), want)
	}
}
