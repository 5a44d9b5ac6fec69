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
			for name, value := range map[string]string{
				"AWS_ENDPOINT_URL": "http://" + plain, "AWS_ACCESS_KEY_ID": "practice", "AWS_SECRET_ACCESS_KEY": "practice-secret",
				"AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true", "XDG_CACHE_HOME": dir,
				"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
			} {
				t.Setenv(name, value)
			}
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
