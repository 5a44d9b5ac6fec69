package dbstore_test

import (
	"net/http"
	"strings"
	"testing"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/gateway/s3"
)

func TestABrowserRunsNoObjectAndShowsAPDF(t *testing.T) {
	db := openDB(t)
	makeBucket(t, db, "data")
	c := serve(t, db, s3.Options{})
	if _, err := c.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: new("data"), Key: new("a"), ContentType: new("application/pdf")}); err != nil {
		t.Fatal(err)
	}
	for _, asked := range []*string{nil, new("text/html"), new("image/svg+xml"), new("application/pdf, text/html")} {
		signed, err := awss3.NewPresignClient(c).PresignGetObject(t.Context(), &awss3.GetObjectInput{Bucket: new("data"), Key: new("a"), ResponseContentType: asked})
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.Get(signed.URL)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		policy := resp.Header.Get("Content-Security-Policy")
		if resp.StatusCode != http.StatusOK || strings.Contains(policy, "sandbox") != (asked != nil) ||
			!strings.Contains(policy, "script-src 'none'") || resp.Header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %v", resp.Status, resp.Header)
		}
	}
}
