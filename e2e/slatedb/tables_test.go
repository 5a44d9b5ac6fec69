package slatedb_test

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
)

func TestPolarsAndDeltaLoseNoRowThroughTwoSidecars(t *testing.T) {
	python, tables := need.Program(t, need.PythonData), need.Program(t, need.Tables)
	runCases(t, map[string]func(*rig){"in turns": func(r *rig) {
		a, b := r.sidecar("--policy", "all"), r.sidecar("--policy", "all")
		run := func(life string) {
			script := exec.CommandContext(r.Context(), python, "tables.py", life, a.endpoint(), b.endpoint())
			script.Env = append(os.Environ(), "PYTHONPATH="+tables, "ACCESS_KEY="+sidecarAccess, "SECRET_KEY="+sidecarSecret, "AWS_EC2_METADATA_DISABLED=true")
			output, err := script.CombinedOutput()
			if err != nil {
				r.Fatalf("the %s table: %v\n%s", life, err, output)
			}
		}
		run("first")
		for object, err := range r.store.List(r.Context(), &objectstore.ListOptions{Prefix: "table/"}) {
			r.must(err)
			r.must(r.store.Delete(r.Context(), object.Path))
		}
		run("second")
		if a.counters().Counters.Hits == 0 || b.counters().Counters.Hits == 0 {
			r.Error("a sidecar has read no copy")
		}
	}})
}

// patternOf returns the guide's pattern for the immutable names of a table format.
func patternOf(t *testing.T, format string) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/mirror.md")
	variables := map[string]string{}
	for _, line := range regexp.MustCompile(`(?m)^(\w+)="(.+)"$`).FindAllStringSubmatch(string(guide), -1) {
		variables[line[1]] = os.Expand(line[2], func(name string) string { return variables[name] })
	}
	pattern := variables[strings.ToLower(format)]
	if pattern == "" {
		t.Fatalf("the guide has no pattern for %s: %v", format, err)
	}
	return pattern
}

// The names are of the forms that the formats' specifications give. # stands for a UUID.
func TestTheGuidesPatternsMatchOnlyNamesThatAreNeverUsedAgain(t *testing.T) {
	for format, names := range map[string]map[bool]string{
		"Delta": {
			true: `day=1/part-00000-#-c000.snappy.parquet _change_data/cdc-00000-#.c000.parquet ab/deletion_vector_#.bin
				_delta_log/00000000000000000010.checkpoint.#.json _delta_log/_sidecars/#.parquet
				01a2d95a5c827930a4a04de202ba72d1/01a2d95a5ec7785398588fcdc38189a100000000.parquet`,
			false: `part-0.parquet user=#/part-0.parquet _delta_log/_last_checkpoint _delta_log/00000000000000000001.json
				_delta_log/00000000000000000001.crc _delta_log/00000000000000000010.checkpoint.parquet
				_delta_log/00000000000000000010.checkpoint.0000000001.0000000002.parquet
				_delta_log/00000000000000000004.00000000000000000006.compacted.json user=#/ user=#_$folder$
				01a2d95a5c827930a4a04de202ba72d1/part-0.parquet`,
		},
		"Iceberg": {
			true:  `data/day=1/00000-0-#.parquet data/#-deletes.puffin metadata/#-m0.avro metadata/snap-1-1-#.avro metadata/00001-#.metadata.json`,
			false: `metadata/v1.metadata.json metadata/version-hint.text data/added.parquet analytics-user-data-full-export-latest.parquet`,
		},
		"Lance": {
			true: `data/#.lance data/001011001011010100110101a1b2c3d4e5f6a7b8c9d0e1f2a3.lance _deletions/4-2-1234567890123456789.arrow _indices/#/index.idx`,
			false: `_versions/1.manifest _versions/18446744073709551614.manifest _versions/latest_version_hint.json _latest.manifest
				_refs/tags/v1.json _refs/branches/#.json tree/data/_versions/1.manifest data/t.lance/_versions/1.manifest
				data/export.lance _deletions/notes.txt _indices/latest/index.idx`,
		},
	} {
		pattern := patternOf(t, format)
		for want, list := range names {
			for name := range strings.FieldsSeq(list) {
				key := strings.ReplaceAll("lake/t-#/"+name, "#", "3f2b8c1e-7a4d-4e9b-b6c5-0d1e2f3a4b5c")
				if doublestar.MatchUnvalidated(pattern, key) != want {
					t.Errorf("%s: %s is immutable: want %v", format, name, want)
				}
			}
		}
	}
}

func TestTablesThatOthersVacuumAndMakeAnewAreReadAsInTheBucket(t *testing.T) {
	python, tables := need.Program(t, need.PythonData), need.Program(t, need.Tables)
	cases := map[string]func(*rig){}
	for _, format := range []string{"Delta", "Iceberg", "Lance"} {
		cases[format] = func(r *rig) {
			pattern := patternOf(r.T, format)
			var written sync.Map
			direct := r.proxy(r.server.Endpoint, func(q *http.Request) {
				key := strings.TrimPrefix(q.URL.Path, "/"+bucket+"/")
				if q.Method != http.MethodPut {
					return
				}
				_, again := written.Swap(key, nil)
				immutable := doublestar.MatchUnvalidated(pattern, key)
				isData := strings.Contains(key, "/data/") || strings.Contains(key, "/odd=")
				if immutable && again {
					r.Errorf("%s matches the pattern, and is written again", key)
				}
				if isData && !immutable && !strings.HasSuffix(key, "/") {
					r.Errorf("the data file %s does not match the pattern", key)
				}
			})
			s := r.sidecar("--policy", "all", "--immutable", pattern)
			sides, err := json.Marshal([][]string{{direct, s3test.AccessKey, s3test.SecretKey}, {s.endpoint(), sidecarAccess, sidecarSecret}})
			r.must(err)
			script := exec.CommandContext(r.Context(), python, "lake.py", format, r.TempDir(), string(sides))
			script.Env = append(os.Environ(), "PYTHONPATH="+tables, "AWS_EC2_METADATA_DISABLED=true")
			kit.Run(r, script)
			if s.counters().Counters.Hits == 0 {
				r.Error("the sidecar has read no copy")
			}
		}
	}
	runCases(t, cases)
}
