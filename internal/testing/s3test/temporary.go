package s3test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"
)

// Issuer hands out temporary credentials, as a container's runtime does. Each set lasts a day by its own account.
type Issuer struct{ issued, expired atomic.Int64 }

// StartIssuer starts an Issuer on loopback, and makes it the only source of credentials in the test's environment.
func StartIssuer(t *testing.T) *Issuer {
	t.Helper()
	i := new(Issuer)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"AccessKeyId":%q,"SecretAccessKey":%q,"Token":"%09d","Expiration":%q}`,
			AccessKey, SecretKey, i.issued.Add(1), time.Now().Add(24*time.Hour).Format(time.RFC3339)) //nolint:forbidigo // the SDK compares it with the real clock
	}))
	t.Cleanup(server.Close)
	for name, value := range map[string]string{
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": server.URL, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_WEB_IDENTITY_TOKEN_FILE": "", "AWS_PROFILE": "", "AWS_CA_BUNDLE": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	return i
}

// Expire ends all credentials that were handed out so far.
func (i *Issuer) Expire() { i.expired.Store(i.issued.Load()) }

// Refuses answers a request whose credentials have ended as S3 does, and reports whether it did.
func (i *Issuer) Refuses(w http.ResponseWriter, r *http.Request) bool {
	n, _ := strconv.ParseInt(r.Header.Get("X-Amz-Security-Token"), 10, 64)
	if n > i.expired.Load() {
		return false
	}
	w.WriteHeader(http.StatusBadRequest)
	fmt.Fprint(w, "<Error><Code>ExpiredToken</Code></Error>")
	return true
}
