package s3_test

import (
	"context"
	"fmt"
	"mime/multipart"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// boto3 1.43 presigned these with its default settings, for an hour or a month from presignedAt.
const (
	presignedAt      = 1800000000
	v2Put            = "/base/media/a%20b%2B%C3%BC?AWSAccessKeyId=key&Signature=xlyvHJGCHULn%2Bd2AlpCcVwLsp7Y%3D&content-type=text%2Fplain&x-amz-meta-a=1%3A2&x-amz-meta-b=3&Expires=1800003600"
	v2Get            = "/base/media/a%20b%2B%C3%BC?AWSAccessKeyId=key&Signature=9gzvGI5qSemswkh5swmhQKYBcCg%3D&Expires=1800003600"
	v2Named          = "/base/media/a%20b%2B%C3%BC?response-content-disposition=a%26b&versionId=null&AWSAccessKeyId=key&Signature=ubcyr5S%2FAEqp4gZlmtdZOt6gHQE%3D&Expires=1800003600"
	v2Copy           = "/base/media/copy?AWSAccessKeyId=key&Signature=3uAZDXuw4ZqgBXp9Y8%2FnK83IloE%3D&x-amz-copy-source=media%2Fa%2520b%252B%25C3%25BC&Expires=1800003600"
	v2Uploads        = "/base/media/a%20b%2B%C3%BC?uploads&AWSAccessKeyId=key&Signature=UG4QSMQgECXBFhZAJ%2FZgKR5XsSg%3D&Expires=1800003600"
	v2List           = "/base/media?prefix=public%2F&encoding-type=url&AWSAccessKeyId=key&Signature=bgx55%2BFc0vLES3HEI%2B5eIuUc%2F7c%3D&Expires=1800003600"
	v2Month          = "/base/media/a%20b%2B%C3%BC?AWSAccessKeyId=key&Signature=cBsTtHEaqneDYICsnYtQks1GqWM%3D&Expires=1802592000"
	v2Policy         = "eyJleHBpcmF0aW9uIjogIjIwMjctMDEtMTVUMDk6MDA6MDBaIiwgImNvbmRpdGlvbnMiOiBbeyJidWNrZXQiOiAibWVkaWEifSwgeyJrZXkiOiAicG9zdGVkIn1dfQ=="
	v2Signature      = "H4KcPkSFTHzcd3Rz0ciDFe0tSew="
	v2MonthPolicy    = "eyJleHBpcmF0aW9uIjogIjIwMjctMDItMTRUMDg6MDA6MDBaIiwgImNvbmRpdGlvbnMiOiBbeyJidWNrZXQiOiAibWVkaWEifSwgeyJrZXkiOiAicG9zdGVkIn1dfQ=="
	v2MonthSignature = "3mBZvhb2TEx/vcstr17L/xtZF54="
)

func TestVersion2AllowsWhatWasPresignedAndNoMore(t *testing.T) {
	now, writable := time.Unix(presignedAt, 0), true
	h, err := s3.NewHandler(memory.New(nil), s3.Options{
		Bucket: "media", BasePath: "/base", Credentials: map[string]string{"key": "secret"},
		Now:       func() time.Time { return now },
		Authorize: func(_ context.Context, a s3.Access) bool { return a.AccessKey == "key" && (writable || !a.Write) },
	})
	kit.Must(t, err)
	defer h.Close(t.Context())
	want := func(status int, method, url, body string, header ...string) *httptest.ResponseRecorder {
		t.Helper()
		r, w := httptest.NewRequest(method, url, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Content-Length", strconv.Itoa(len(body)))
		for pair := range slices.Chunk(header, 2) {
			r.Header.Set(pair[0], pair[1])
		}
		h.ServeHTTP(w, r)
		if w.Code != status {
			t.Errorf("%s %s %q: %d, want %d: %s", method, url, header, w.Code, status, w.Body)
		}
		return w
	}
	post := func(status int, key, policy, signature string, more ...string) {
		t.Helper()
		var body strings.Builder
		form := multipart.NewWriter(&body)
		for pair := range slices.Chunk(append(more, "key", key, "AWSAccessKeyId", "key", "policy", policy, "signature", signature, "file", "text"), 2) {
			kit.Must(t, form.WriteField(pair[0], pair[1]))
		}
		kit.Must(t, form.Close())
		want(status, "POST", "/base/media", body.String(), "Content-Type", form.FormDataContentType())
	}
	want(200, "PUT", v2Put, "text", "Content-Type", "text/plain", "X-Amz-Meta-B", "3")
	want(200, "PUT", v2Put, "text")
	got := want(200, "GET", v2Named, "")
	if all := got.Body.String() + fmt.Sprint(got.Header()); !regexp.MustCompile(`^text.*a&b.*text/plain.*\[1:2]`).MatchString(all) {
		t.Errorf("the object: %s", all)
	}
	if got := want(200, "PUT", v2Copy, "").Body.String(); !strings.Contains(got, "CopyObjectResult") {
		t.Errorf("the copy: %s", got)
	}
	want(200, "POST", v2Uploads, "")
	want(206, "GET", v2Get, "", "Range", "bytes=1-")
	post(204, "posted", v2Policy, v2Signature)

	for _, added := range []string{"acl", "attributes", "retention", "versionId=1", "response-content-type=text/html", "X-Amz-Copy-Source=media/copy"} {
		want(403, "GET", v2Get+"&"+added, "")
		want(403, "PUT", v2Put+"&"+added, "")
	}
	want(403, "DELETE", v2Get, "")
	want(403, "PUT", v2Put, "", "X-Amz-Copy-Source", "media/copy")
	want(403, "PUT", v2Put, "", "Content-Type", "text/html")
	want(403, "GET", strings.Replace(v2Named, "&versionId=", "%26versionId%3D", 1), "")
	want(403, "PUT", strings.Replace(v2Put, "&x-amz-meta-b=", "%0Ax-amz-meta-b:", 1), "")
	want(403, "PUT", strings.Replace(v2Put, "a=1%3A2", "a:1=2", 1), "")
	want(400, "GET", strings.Replace(v2List, "prefix=public%2F&encoding-type=url&", "", 1), "")
	want(400, "GET", v2Month, "")
	post(403, "other", v2Policy, v2Signature)
	post(403, "posted", v2Policy, v2Signature, "Content-Type", "text/html")
	post(403, "posted", v2Policy, v2MonthSignature)
	post(403, "posted", v2MonthPolicy, v2MonthSignature)

	writable = false
	want(403, "PUT", v2Put, "")
	post(403, "posted", v2Policy, v2Signature)
	now, writable = now.Add(time.Hour+time.Second), true
	want(403, "GET", v2Get, "")
	want(403, "GET", v2Get+"&Expires=1800009999", "")
	post(403, "posted", v2Policy, v2Signature)
}
