package main

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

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
	store, closer, err := open.Registry(file.Options{}).Open(ctx, url, nil)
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
		e, all := newEnv(), new(bytes.Buffer)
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
