package s3_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

var (
	conformance = flag.Bool("conformance", false, "run every test of versitygw's suite and print the results by operation")
	only        = flag.String("conformance-only", "", "with -conformance, run the tests that match this regular expression and print their output")
)

// versions matches the tests that need a versioned store.
var versions = regexp.MustCompile(`^Versioning_|^ListObjectVersions_[^V]|BucketVersioning_[^e]`)

// TestConformance runs tests of versitygw's suite, each against an endpoint of
// its own. Without -conformance only those in testdata/conformance.txt run, which
// all must pass; with it, all that apply.
func TestConformance(t *testing.T) {
	need.NoRace(t)
	program := need.Program(t, need.VersitygwSuite)
	names := regressions(t)
	if *conformance {
		names = slices.DeleteFunc(suite(t, program), func(name string) bool { return notApplicable(name) != "" })
	}
	if *only != "" {
		names = slices.DeleteFunc(names, func(name string) bool { return !regexp.MustCompile(*only).MatchString(name) })
	}
	results := runSuite(t, program, names)
	passed := make(map[string]bool)
	for _, name := range names {
		took, failure, _ := strings.Cut(results[name], " ")
		passed[name] = took != "" && failure == ""
		switch {
		case *only != "":
			t.Logf("%s: %s", name, results[name])
		case !passed[name] && !*conformance:
			t.Errorf("%s: %q", name, failure)
		}
	}
	if *conformance {
		report(t, suite(t, program), passed)
		if *rewrite && *only == "" {
			writeRegressions(t, passed)
		}
	}
}

// runSuite runs tests, and returns how long each took and its error.
func runSuite(t *testing.T, program string, names []string) map[string]string {
	t.Helper()
	var lines strings.Builder
	for _, name := range names {
		e := forSuite
		if versions.MatchString(name) {
			e = forVersions
		}
		fmt.Fprintln(&lines, name, e(t).url)
	}
	cmd := exec.CommandContext(t.Context(), program)
	// Inherit nothing else from the environment, such as AWS_CA_BUNDLE, which it can't use.
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + os.TempDir(), "AWS_CONFIG_FILE=/dev/null",
		"AWS_ACCESS_KEY_ID=" + accessKey, "AWS_SECRET_ACCESS_KEY=" + secretKey,
	}
	cmd.Stdin = strings.NewReader(lines.String())
	var says bytes.Buffer
	cmd.Stderr = &says
	out, err := cmd.Output()
	if err != nil {
		t.Errorf("the suite ended with %v", err)
	}
	if err != nil || *only != "" {
		t.Logf("%s", &says)
	}
	results := make(map[string]string)
	for line := range strings.Lines(string(out)) {
		name, result, _ := strings.Cut(strings.TrimSpace(line), " ")
		results[name] = result
	}
	return results
}

// forSuite starts an endpoint that makes buckets in memory.
func forSuite(t *testing.T) *endpoint {
	t.Helper()
	var configurations sync.Map
	return start(t, nil, s3.Options{
		SaveCORS: func(_ context.Context, bucket string, text []byte) error {
			configurations.Store(bucket, text)
			return nil
		},
		LoadCORS: func(_ context.Context, bucket string) ([]byte, error) {
			text, _ := configurations.Load(bucket)
			b, _ := text.([]byte)
			return b, nil
		},
		CreateBucket: func(context.Context, string) (objectstore.Store, error) { return memory.New(nil), nil },
		DeleteBucket: func(context.Context, string, objectstore.Store) error { return nil },
	})
}

// forVersions starts an endpoint of a database, which keeps every version.
func forVersions(t *testing.T) *endpoint {
	t.Helper()
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	handler, err := dbstore.NewHandler(db, s3.Options{Credentials: map[string]string{accessKey: secretKey}})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(func() {
		server.Close()
		if err := errors.Join(handler.Close(context.Background()), db.Close()); err != nil {
			t.Error(err)
		}
	})
	return &endpoint{url: server.URL}
}

// writeRegressions writes the list of tests that must pass: those that did.
func writeRegressions(t *testing.T, passed map[string]bool) {
	t.Helper()
	text := "# Tests of versitygw 1.8.0 that pass against the endpoint and must go on to do so,\n# one a line: TestConformance runs them. -conformance -rewrite writes this.\n"
	for _, name := range slices.Sorted(keysOf(passed)) {
		if passed[name] {
			text += name + "\n"
		}
	}
	if err := os.WriteFile(filepath.Join("testdata", "conformance.txt"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// regressions reads the list of tests that must pass.
func regressions(t *testing.T) []string {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", "conformance.txt"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var names []string
	for scanner := bufio.NewScanner(f); scanner.Scan(); {
		if name := strings.TrimSpace(scanner.Text()); name != "" && !strings.HasPrefix(name, "#") {
			names = append(names, name)
		}
	}
	return names
}

// suite asks for the names of all tests.
func suite(t *testing.T, program string) []string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, "list").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(out))
}

// notApplicable names the feature that a test is about, when this endpoint does
// not have it by design, and "" otherwise.
func notApplicable(name string) string {
	for _, feature := range [...]struct{ name, pattern string }{
		{"users, roles and sessions", `^(S3)?IAM|_iam_|_as_user$|_as_admin$|^CreateUser|^ListBuckets_as|^Authentication_date_mismatch$|^CreateBucket_existing_bucket$|no_access$|_not_owned_`},
		{"policies and access control lists", `AccessControl|Policy|_with_policy_access$|Acl_|_acl$|_acl_|^PublicBucket|_public$|grants|canned_acl`},
		{"object lock", `WORM|^ListObjectVersions_negative_max_keys$|^Versioning_(DeleteObject_nested_dir_object|DeleteObject_non_existing_objects|PutGetDeleteObjectTagging_delete_marker)$|LockConfiguration|Retention|LegalHold|legal_hold|object_lock|bucket_lock|retain_until|retention|^PutObject_racey_success$`},
		{"versioning that is suspended, where history keeps all", `uspended|null_versionId|^GetBucketVersioning_non_owner`},
		{"the form of versitygw's version ids", `invalid_versionId$`},
		{"websites", `Website|^Hosting`},
		{"ownership controls", `OwnershipControls|ownership`},
		{"tags of buckets", `BucketTagging|CreateBucket_(long_tags|invalid_tags|duplicate_keys|tag_count)`},
		{"the rules of versitygw's file system", `_dir_obj_with_data$|_dir_obj$|_overwrite_(same_)?(file|dir)_obj|_name_too_long$|with_slashes$|invalid_object_names$|^GetObject_directory_success$`},
		{"versitygw's own features", `^Posix|^Scoutfs|^ScoutFS|_not_implemented$|^RouterGet|data_integrity|^DataIntegrityETag|^ServerAccessLog|_false_negative_|^Sidecar|^Admin|^NoAclMode|^Server_`},
	} {
		if regexp.MustCompile(feature.pattern).MatchString(name) {
			return feature.name
		}
	}
	return ""
}

// report prints the results by operation and the tests that failed.
func report(t *testing.T, all []string, passed map[string]bool) {
	type row struct{ passed, failed, not int }
	rows := make(map[string]*row)
	var total row
	var failures []string
	for _, name := range all {
		group, _, _ := strings.Cut(name, "_")
		if rows[group] == nil {
			rows[group] = &row{}
		}
		ok, ran := passed[name]
		switch {
		case !ran:
			rows[group].not++
			total.not++
		case ok:
			rows[group].passed++
			total.passed++
		default:
			rows[group].failed++
			total.failed++
			failures = append(failures, name)
		}
	}
	var b strings.Builder
	fmt.Fprintln(&b, "| group | passed | failed | not applicable |\n| --- | --- | --- | --- |")
	for _, group := range slices.Sorted(keysOf(rows)) {
		r := rows[group]
		fmt.Fprintf(&b, "| %s | %d | %d | %d |\n", group, r.passed, r.failed, r.not)
	}
	fmt.Fprintf(&b, "| **all** | %d | %d | %d |\n", total.passed, total.failed, total.not)
	t.Logf("\n%s\nfailed: %s", &b, strings.Join(failures, " "))
}

func keysOf[V any](m map[string]V) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for key := range m {
			if !yield(key) {
				return
			}
		}
	}
}

func hostOf(t *testing.T, raw string) string {
	t.Helper()
	u, err := url.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	return u.Host
}
