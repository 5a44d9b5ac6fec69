package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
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

func TestAnEndpointThatEndsInTheBucketsNameIsBlamed(t *testing.T) {
	server := s3test.StartMinIO(t)
	url := "s3://" + server.Bucket(t, "data") + "/db?endpoint=" + server.Endpoint + "/data"
	practiceKeys(t)
	t.Setenv("AWS_ACCESS_KEY_ID", s3test.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3test.SecretKey)
	file := emptyDatabase(t)
	for _, args := range [][]string{{"create", url}, {"ls", url}, {"push", file, url}, {"pull", file, url}, {"clone", url, file + "2"}, {"gc", url}} {
		e, _ := testEnv()
		said := new(strings.Builder)
		e.Err = said
		if run(t.Context(), e, args) == ui.ExitOK || !strings.Contains(said.String(), "the endpoint already contains the bucket's name") {
			t.Errorf("%s: %s", args[0], said)
		}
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

const planted = "PLANTEDSECRET000" // also base64, as an Azure key must be

// plantCredentials gives every driver credentials from the environment alone.
func plantCredentials(t *testing.T, tokenURL string) {
	t.Helper()
	dir := t.TempDir()
	google := fmt.Sprintf(`{"type":"authorized_user","client_id":"id","client_secret":%[1]q,"refresh_token":%[1]q,"token_uri":%q}`, planted+"google", tokenURL)
	aws := "[profile broken]\ncredential_process = echo SecretAccessKey=" + planted + "\n"
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "google"), []byte(google), 0o600), os.WriteFile(filepath.Join(dir, "aws"), []byte(aws), 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": planted + "key", "AWS_SESSION_TOKEN": planted + "/session",
		"AWS_CONFIG_FILE": filepath.Join(dir, "aws"), "AWS_EC2_METADATA_DISABLED": "true",
		"AZURE_STORAGE_KEY": "", "AZURE_STORAGE_SAS_TOKEN": "sv=1&sig=" + planted + "%2F\n",
		"GOOGLE_APPLICATION_CREDENTIALS": filepath.Join(dir, "google"), "STORAGE_EMULATOR_HOST": "",
	} {
		t.Setenv(name, value)
	}
}

// failing is a server that fails in the way that the path begins with. Its errors repeat
// the credentials that it got.
func failing(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm()
	got := strings.Join([]string{r.Header.Get("Authorization"), r.Header.Get("X-Amz-Security-Token"), r.Form.Get("sig"), r.Form.Get("refresh_token")}, " ")
	switch kind, _, _ := strings.Cut(r.URL.Path[1:], "/"); kind {
	case "token":
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":"%stoken","expires_in":3600}`, planted)
	case "cut":
		panic(http.ErrAbortHandler)
	case "half":
		w.Header().Set("Content-Length", "1000")
		fmt.Fprint(w, "<")
	case "garbled":
		fmt.Fprint(w, "{<", got)
	case "redirect":
		http.Redirect(w, r, "/cut?signature="+planted, http.StatusTemporaryRedirect)
	default:
		w.WriteHeader(map[string]int{"refused": 403, "invalid": 400, "missing": 404, "down": 503}[kind])
		fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>%s</Message></Error>", got)
	}
}

// failures returns what each kind of call of a store says, also in the command line's words.
func failures(t *testing.T, url string) string {
	t.Helper()
	ctx := t.Context()
	store, closer, err := bucketurl.Access{}.Registry(file.Options{}).Open(ctx, url, nil)
	if err != nil {
		return err.Error()
	}
	defer closer.Close()
	_, get := store.Get(ctx, "a", nil)
	_, put := store.Put(ctx, "a", objectstore.Bytes([]byte("a")), nil)
	_, list := store.ListWithDelimiter(ctx, nil)
	said := ""
	for _, err := range []error{get, put, list, store.Delete(ctx, "a"), store.Copy(ctx, "a", "b", nil)} {
		if err != nil {
			said += fmt.Sprintln(err, open.AboutStore("store", err))
		}
	}
	if said == "" {
		t.Errorf("%s: nothing failed", url)
	}
	return store.String() + said
}

func TestNoFailureTellsACredential(t *testing.T) {
	server, closed := httptest.NewServer(http.HandlerFunc(failing)), httptest.NewServer(nil)
	defer server.Close()
	closed.Close()
	plantCredentials(t, server.URL+"/token")
	host := strings.TrimPrefix(server.URL, "http://")
	endpoints := []string{closed.URL, "https://" + host, "http://user:" + planted + "@" + host + "/cut", "http://" + planted + "@" + host + "/cut", "user:" + planted + "@" + host, server.URL + "/cut?sig=" + planted}
	for _, kind := range []string{"cut", "half", "garbled", "redirect", "refused", "invalid", "missing", "down"} {
		endpoints = append(endpoints, server.URL+"/"+kind)
	}
	check := func(url string) {
		if said := failures(t, url); strings.Contains(said, planted) {
			t.Errorf("%s: %s", url, said)
		}
	}
	for _, endpoint := range endpoints {
		for _, store := range []string{"s3://bucket?", "gs://bucket?", "az://container?account=a&"} {
			check(store + "endpoint=" + endpoint)
		}
	}
	check("s3://bucket?profile=broken&endpoint=" + server.URL + "/refused")
	plantCredentials(t, server.URL+"/invalid")
	check("gs://bucket?endpoint=" + server.URL + "/refused")
}

func TestNoCommandRepeatsACredentialInAURL(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(failing))
	defer server.Close()
	plantCredentials(t, server.URL+"/token")
	t.Chdir(t.TempDir())
	said := func(args ...string) string {
		e, all := cli.NewEnv(), new(bytes.Buffer)
		e.Out.Reset(all)
		e.Err = all
		run(t.Context(), e, args)
		return all.String()
	}
	said("mkdir", "db", "/a")
	refusing := "endpoint=" + server.URL + "/refused"
	for _, url := range []string{
		"s3://key:" + planted + "@bucket/a?" + refusing,
		"s3://key:" + planted + "/more@bucket/a?" + refusing,
		"gs://" + planted + "@bucket/a?" + refusing,
		"az://container/a?account=a&sig=" + planted + "&" + refusing,
		"gs://bucket/a?" + strings.Replace(refusing, "//", "//user:"+planted+"@", 1),
		server.URL + "/a?sig=" + planted,
	} {
		for _, line := range []string{"store ls URL", "store get URL", "store rm URL", "push db URL", "pull db URL", "clone URL copy", "fsck URL", "gc URL", "ls URL", "ls db --upstream URL", "mkdir db /b -v --upstream URL"} {
			if text := said(strings.Fields(strings.Replace(line, "URL", url, 1))...); strings.Contains(text, planted) || text == "" {
				t.Errorf("%s, %s: %s", line, url, text)
			}
		}
	}
}
