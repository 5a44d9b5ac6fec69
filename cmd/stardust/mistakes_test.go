package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// stopsWaiting ends a command once it says that it waits for its bucket.
type stopsWaiting struct {
	strings.Builder
	stop context.CancelFunc
}

func (w *stopsWaiting) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "--outage-timeout") {
		w.stop()
	}
	return w.Builder.Write(p)
}

func TestAMistakeThatWaitingCannotCureFailsAtOnce(t *testing.T) {
	serve := func(handle http.HandlerFunc) string {
		server := httptest.NewServer(handle)
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	plain := serve(http.NotFound)
	elsewhere := serve(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
		w.WriteHeader(http.StatusMovedPermanently)
	})
	notHTTP := serve(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_, _ = io.WriteString(conn, "-ERR unknown command\r\n")
			_ = conn.Close()
		}
	})
	const s3 = "s3://b/db?path-style=true"
	for _, test := range []struct{ url, variable, value, want string }{
		{s3, "AWS_ENDPOINT_URL", "https://" + plain, "does not speak HTTPS"},
		{"gs://b/db?anonymous=true&endpoint=https://" + plain, "", "", "does not speak HTTPS"},
		{"az://b/db?account=a&anonymous=true&endpoint=https://" + plain, "", "", "does not speak HTTPS"},
		{s3, "AWS_ENDPOINT_URL", "http://" + notHTTP, "does not speak HTTP;"},
		{s3, "AWS_ENDPOINT_URL", "htp://" + plain, "endpoint"},
		{s3, "AWS_ENDPOINT_URL", plain, "endpoint"},
		{s3, "AWS_ENDPOINT_URL", "http://" + plain + "\r", "endpoint"},
		{s3, "AWS_ENDPOINT_URL", "http://127.0.0.1:90000", "port 90000"},
		{s3, "AWS_ENDPOINT_URL", "http://" + elsewhere, "region=eu-west-1"},
		{s3, "AWS_ACCESS_KEY_ID", "practice\r", "access key or session token has a line break"},
		{s3, "AWS_SESSION_TOKEN", "practice\r", "access key or session token has a line break"},
		{s3, "AWS_REGION", "us-east-1\r", "region"},
	} {
		t.Run(fmt.Sprintf("%.2s %s %s", test.url, test.variable, test.want), func(t *testing.T) {
			dir := t.TempDir()
			practiceKeys(t)
			t.Setenv("AWS_ENDPOINT_URL", "http://"+plain)
			if test.variable != "" {
				t.Setenv(test.variable, test.value)
			}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			e, _ := testEnv()
			said := &stopsWaiting{stop: stop}
			e.Err = said
			code := run(ctx, e, []string{"export", test.url, filepath.Join(dir, "out")})
			if code == ui.ExitOK || ctx.Err() != nil || !strings.Contains(said.String(), test.want) || strings.Contains(said.String(), "practice") {
				t.Errorf("exit code %d: %s", code, said)
			}
		})
	}
}

func TestARefusalNamesItsCause(t *testing.T) {
	refuse := func(status int, code string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Ms-Error-Code", code)
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		}
	}
	anHourAhead := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
		refuse(http.StatusForbidden, "AuthenticationFailed")(w, r)
	}
	emptyBucket := func(put http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodPut:
				put(w, r)
			case r.URL.Query().Has("list-type"):
				fmt.Fprint(w, "<ListBucketResult><Name>b</Name><IsTruncated>false</IsTruncated></ListBucketResult>")
			default:
				refuse(http.StatusNotFound, "NoSuchKey")(w, r)
			}
		}
	}
	const s3, azure = "s3://b/db?endpoint=", "az://b/db?account=a&endpoint="
	for _, test := range []struct {
		url    string
		server http.HandlerFunc
		want   string
	}{
		{s3, refuse(http.StatusForbidden, "SignatureDoesNotMatch"), "credentials missing or not valid (SignatureDoesNotMatch)"},
		{s3, refuse(http.StatusForbidden, "InvalidAccessKeyId"), "credentials missing or not valid (InvalidAccessKeyId)"},
		{s3, refuse(http.StatusForbidden, "AccessDenied"), "permission denied (AccessDenied)"},
		{s3, refuse(http.StatusForbidden, "RequestTimeTooSkewed"), "clock differs"},
		{s3, emptyBucket(refuse(http.StatusNotImplemented, "NotImplemented")), "create-only writes are not honored (NotImplemented)"},
		{s3, emptyBucket(func(http.ResponseWriter, *http.Request) {}), "versioning"},
		{azure, refuse(http.StatusForbidden, "AuthenticationFailed"), "credentials missing or not valid: 403 Forbidden: AuthenticationFailed"},
		{azure, anHourAhead, "clock differs"},
	} {
		t.Run(test.want, func(t *testing.T) {
			server := httptest.NewServer(test.server)
			defer server.Close()
			practiceKeys(t)
			t.Setenv("AZURE_STORAGE_KEY", "cHJhY3RpY2U=")
			e, _ := testEnv()
			said := new(strings.Builder)
			e.Err = said
			code := run(t.Context(), e, []string{"push", "--outage-timeout", "1ms", emptyDatabase(t), test.url + server.URL})
			if code == ui.ExitOK || !strings.Contains(said.String(), test.want) {
				t.Errorf("exit code %d: %s", code, said)
			}
		})
	}
}

func emptyDatabase(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "empty")
	e, _ := testEnv()
	if code := run(t.Context(), e, []string{"create", file}); code != ui.ExitOK {
		t.Fatalf("create: exit code %d", code)
	}
	return file
}

// practiceKeys gives the test keys for S3, and neither the machine's own nor its cache.
func practiceKeys(t *testing.T) {
	t.Helper()
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "practice", "AWS_SECRET_ACCESS_KEY": "practice-secret",
		"AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true", "XDG_CACHE_HOME": t.TempDir(),
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
}
