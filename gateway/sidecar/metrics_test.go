package sidecar

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/slatedb"
)

// alertCase is a fault, and the alerts that it must raise.
type alertCase struct {
	alerts []string
	before func(s *scene) // the sidecar starts; may be nil
	during func(s *scene) // every few seconds; may be nil
}

func alertCases() map[string]alertCase {
	getSST := func(s *scene) { s.call(http.MethodGet, "/mirror/"+s.ssts[0], nil, nil) }
	fetchSST := func(s *scene) { _ = s.Mirror().Handle().Fetch(objectstore.Path(s.ssts[0])).Wait(s.Context()) }
	getWAL := func(err error) func(*scene) {
		return func(s *scene) {
			s.fail("/wal/", err)
			s.call(http.MethodGet, "/mirror/db/wal/1.sst", nil, nil)
		}
	}
	rot := func(s *scene) {
		for file, err := range s.disk.List(s.given.Dir) {
			if err != nil {
				s.Fatal(err)
			}
			if name := filepath.Join(s.given.Dir, file.Name); strings.HasSuffix(name, filepath.Base(s.ssts[0])+".obj") {
				s.disk.WriteFile(name, make([]byte, file.Size))
			}
		}
		getSST(s)
	}
	var tenants []*tenant
	overLimit := func(s *scene) {
		s.given.Database, s.given.Databases = &slatedb.PolicyOptions{}, &slatedb.Selection{Roots: []string{"tenants/*"}, Limit: 3 * sstSize}
		tenants = []*tenant{s.newTenant("a", 2), s.newTenant("b", 2), s.newTenant("c", 4)}
	}
	useTenants := func(s *scene) {
		s.visit(tenants...)
		output := slateformat.SSTPath(tenants[2].root, ulid.Make())
		s.put(string(output), make([]byte, sstSize))
	}
	return map[string]alertCase{
		"nothing is wrong":                     {during: func(s *scene) { s.read(latestManifest); getSST(s); getWAL(nil)(s) }},
		"the databases do not fit their limit": {before: overLimit, during: useTenants},
		"the files do not fit their limit": {
			before: func(s *scene) {
				lru, _ := mirror.NewLRU(sstSize)
				s.keep(lru, nil)
				s.write("a", sstSize)
				s.write("b", sstSize)
			},
			during: func(s *scene) { s.read("a"); s.read("b"); s.put("c", make([]byte, 2*sstSize)) },
		},
		"an SST is damaged in the bucket": {
			alerts: []string{"MirrorNotReady", "MirrorDegraded", "MirrorDownloadsFail", "MirrorReadsNotLocal", "MirrorErrors", "MirrorUpstreamThrottles"},
			before: func(s *scene) { s.fail(s.ssts[0], errSlowDown) }, during: getSST,
		},
		"a manifest cannot be decoded": {
			alerts: []string{"MirrorNotReady", "MirrorDegraded"},
			before: func(s *scene) { s.write(latestManifest, 100) },
		},
		"the disk is full": {
			alerts: []string{"MirrorNotReady", "MirrorDegraded", "MirrorDisk", "MirrorDownloadsFail", "MirrorReadsNotLocal"},
			before: func(s *scene) { s.disk.SetCapacity(1000) }, during: getSST,
		},
		"the disk is read-only from the start": {
			alerts: []string{"MirrorNotReady", "MirrorDegraded", "MirrorDisk"},
			before: func(s *scene) { s.refuseChanges(syscall.EROFS) },
		},
		"the disk damages a copy": {alerts: []string{"MirrorDamage"}, during: rot},
		"the bucket fails while a damaged copy is read": {
			alerts: []string{"MirrorDamageNotHealed", "MirrorDownloadsFail"},
			during: func(s *scene) {
				s.fail(s.ssts[0], objectstore.ErrUnsupported)
				rot(s)
				fetchSST(s)
				s.fail(s.ssts[0], nil)
				fetchSST(s)
			},
		},
		"an SST is overwritten": {
			alerts: []string{"MirrorImmutableOverwritten"},
			during: func(s *scene) { s.put(s.ssts[0], []byte(time.Now().String())) },
		},
		"the scan fails": {
			alerts: []string{"MirrorScanFails"},
			during: func(s *scene) { s.fail("db/compacted/", objectstore.ErrUnsupported) },
		},
		"the credentials have expired": {alerts: []string{"MirrorUpstreamDenies", "MirrorRefusals"}, during: getWAL(errExpired)},
		"the root is wrong": {
			alerts: []string{"MirrorOtherDatabase"},
			before: func(s *scene) { s.given.Database.Root = new(objectstore.Path("wrong")) },
			during: func(s *scene) { s.read(latestManifest) },
		},
	}
}

// alertMinutes is how long each fault lasts.
const alertMinutes = 40

// Prometheus evaluates the shipped rules over what a sidecar with each fault reported.
func TestEachFaultRaisesItsAlertsAndNoOthers(t *testing.T) {
	need.NoRace(t)
	promtool := need.Program(t, need.Promtool)
	rules, err := filepath.Abs("../../deploy/mirror-alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	type object = map[string]any
	var tests []object
	raised := map[string]bool{}
	for name, c := range alertCases() {
		var series, firing []object
		inScene(t, func(s *scene) {
			for metric, values := range scrapeDuring(s, c) {
				series = append(series, object{"series": metric, "values": strings.Join(values, " ")})
			}
		})
		for _, alert := range c.alerts {
			firing, raised[alert] = append(firing, object{"labels": fmt.Sprintf("{alertname=%q}", alert), "value": 1}), true
		}
		tests = append(tests, object{"name": name, "interval": "1m", "input_series": series, "promql_expr_test": []object{{
			"expr": `max by (alertname) (ALERTS{alertstate="firing"})`, "eval_time": fmt.Sprint(alertMinutes-1, "m"), "exp_samples": firing,
		}}})
	}
	data, err := json.Marshal(object{"rule_files": []string{rules}, "tests": tests}) // which is YAML too
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "faults.yml")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(rules)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(string(text), -1) {
		if !raised[match[1]] {
			t.Errorf("no fault raises %s, only %v", match[1], slices.Sorted(maps.Keys(raised)))
		}
	}
}

// scrapeDuring runs a case, and returns each metric's values minute by minute, with "_" for none.
func scrapeDuring(s *scene, c alertCase) map[string][]string {
	s.given.Mirror.MaxIdleFiles = mirror.NoIdleFiles // so that damage to a file is met
	if c.before != nil {
		c.before(s)
	}
	s.start()
	<-s.Ready()
	series := map[string][]string{}
	for minute := range alertMinutes {
		for line := range strings.Lines(s.call(http.MethodGet, "/metrics", nil, nil).body) {
			at := strings.LastIndexByte(line, ' ')
			if metric := line[:at]; strings.HasPrefix(metric, "stardust_") && !strings.Contains(metric, "_seconds") {
				for len(series[metric]) < minute {
					series[metric] = append(series[metric], "_")
				}
				series[metric] = append(series[metric], strings.TrimSpace(line[at:]))
			}
		}
		for range 8 {
			next := time.After(time.Minute / 8)
			if c.during != nil {
				c.during(s)
			}
			<-next
		}
	}
	return series
}
