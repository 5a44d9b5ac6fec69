//go:build unix

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestFailuresOfALiveServiceRaiseTheShippedAlerts(t *testing.T) {
	need.NoRace(t)
	promtool := need.Program(t, need.Promtool)
	s := newService(t)
	p := s.start("trap 'exit 0' TERM"+idle, "--live", "--metrics", "127.0.0.1:0", "--every", "20ms", "--gc-every", "50ms")
	line, _ := p.stderr.ReadString('\n')
	_, url, _ := strings.Cut(strings.TrimSpace(line), "metrics at ")
	p.expect(t, "ready")
	go func() { _, _ = p.stderr.WriteTo(new(strings.Builder)) }() // the failures would fill the pipe
	defer kill(p)
	s.do("mkdir", "db", "a")
	kit.Eventually(t, "a counted commit", func() bool { return metric(t, url, "commits_total") != "0" })
	failures := map[string]string{"commit_failures_total": "BucketWritesFail", "read_failures_total": "BucketReadsFail", "gc_failures_total": "BucketGCFails"}
	for name := range failures {
		if metric(t, url, name) != "0" {
			t.Errorf("%s counts although nothing has failed", name)
		}
	}

	directory := strings.TrimPrefix(s.url, "file://")
	// A file in place of the directory of packs fails only the writes that need a pack.
	kit.Must(t, os.WriteFile(filepath.Join(directory, "packs"), nil, 0o600), os.WriteFile(filepath.Join(s.dir, "large"), noise.Bytes(1, 100<<10), 0o600))
	s.mustEnd(start(t, s.dir, "put", "db", "large", "/"), 1, "did not accept")
	kit.Must(t, os.Rename(filepath.Join(directory, "log"), filepath.Join(directory, "lost")), os.Remove(filepath.Join(directory, "stardust.json")))
	type object = map[string]any
	var series, firing []object
	for name, alert := range failures {
		kit.Eventually(t, name, func() bool {
			start(t, s.dir, "ls", "db").end(t)
			return metric(t, url, name) != "0"
		})
		series = append(series, object{"series": "stardust_bucket_" + name, "values": "0 0 " + metric(t, url, name)})
		firing = append(firing, object{"labels": fmt.Sprintf("{alertname=%q}", alert), "value": 1})
	}
	s.signal(p, syscall.SIGTERM)

	rules, err := filepath.Abs("../../deploy/bucket-alerts.yml")
	kit.Must(t, err)
	query := `max by (alertname) (ALERTS{alertstate="firing"})`
	data, err := json.Marshal(object{"rule_files": []string{rules}, "tests": []object{{"interval": "1m", "input_series": series, "promql_expr_test": []object{
		{"expr": query, "eval_time": "1m", "exp_samples": []object{}},
		{"expr": query, "eval_time": "2m", "exp_samples": firing},
	}}}})
	file := filepath.Join(t.TempDir(), "faults.yml")
	kit.Must(t, err, os.WriteFile(file, data, 0o600))
	out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestAConsistentReadGivesUpOnASuspendedHolder(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	s := newService(t)
	p := s.start("trap 'exit 0' TERM"+idle, "--live")
	p.expect(t, "ready")
	db, tree, err := stardust.OpenTree(filepath.Join(s.dir, "db"), &stardust.Options{Shared: true})
	kit.Must(t, err)
	defer db.Close()
	read := func() error {
		_, err := tree.Stat("/")
		return err
	}
	kit.Must(t, read())
	s.signal(p, syscall.SIGSTOP)
	_, err = syscall.Wait4(p.Process.Pid, nil, syscall.WUNTRACED, nil)
	kit.Must(t, err)
	err = read()
	s.signal(p, syscall.SIGCONT)
	if !errors.Is(err, stardust.StatusUnavailable) || !strings.Contains(err.Error(), "it may be suspended") {
		t.Errorf("a read beside a suspended holder: %v", err)
	}
	kit.Must(t, read(), db.Close())
	s.signal(p, syscall.SIGTERM)
	s.mustEnd(p, 0, "")
}

func TestADirectoryBucketIsRefusedBeforeAnythingIsWritten(t *testing.T) {
	need.NoRace(t)
	s := newService(t)
	var methods sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		methods.Store(r.Method, true)
		if r.URL.Query().Has("list-type") {
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
			return
		}
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, "<Error><Code>NoSuchKey</Code></Error>")
	}))
	defer server.Close()
	t.Setenv("AWS_ACCESS_KEY_ID", "practice")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "practice")
	t.Setenv("AWS_S3_DISABLE_EXPRESS_SESSION_AUTH", "true")
	s.mustEnd(start(t, s.dir, "create", "s3://media--usw2-az1--x-s3/app?region=us-west-2&endpoint="+server.URL), 1, "use a general purpose bucket")
	_, hasWritten := methods.Load(http.MethodPut)
	if hasWritten {
		t.Error("something was written")
	}
}
