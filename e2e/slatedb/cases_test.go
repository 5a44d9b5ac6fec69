package slatedb_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/internal/testing/slatenode"
)

const boundary = "db/gc/manifest.boundary"

func TestWhatSlateDBDoes(t *testing.T) {
	runCases(t, map[string]func(*rig){
		"readers, a checkpoint and the collector": readersAndCollector,
		"a clone and a union":                     cloneAndUnion,
		"segments":                                segments,
		"a WAL bucket":                            walBucket,
		"a fenced writer, policy all":             func(r *rig) { fencedWriter(r, "all") },
		"a fenced writer, policy slatedb":         func(r *rig) { fencedWriter(r, "slatedb") },
		"idle, policy all":                        func(r *rig) { idle(r, "--policy", "all") },
		"idle, policy slatedb":                    func(r *rig) { idle(r, "--compactions-poll", "1h", "--scan-interval", "1h") },
		"large SSTs with checksums":               largeSSTs,
		"roots that SlateDB encodes":              encodedRoots,
		"the checksums of SSTs, by codec":         codecs,
		"version 0.12.1":                          oldVersion,
	})
}

func readersAndCollector(r *rig) {
	s, standby := r.sidecar(), r.sidecar()
	w := s.worker()
	w.open("db", quietSettings()).write(0, rows, 1).shutdown()
	kept := args{"checkpoint": w.do("checkpoint", at("db", nil)).Text}
	old := string(slateformat.SSTPath("db", r.manifest("db").SSTs()[0]))
	settings := smallSettings()
	settings["compactor_options.checkpoint_lifetime"] = "5s"
	w.open("db", settings).write(0, rows, 2)
	eventually(r.T, "the first SSTs are compacted", func() bool { return len(r.manifest("db").Root.L0) < 4 })
	w.shutdown()
	r.compareFormats(w, "db", "compacted")

	fresh := r.sidecar()
	reader := fresh.worker()
	for _, mode := range []struct {
		args
		generation int
	}{{kept, 1}, {nil, 2}, {args{"follow": true}, 2}} {
		reader.do("open_reader", at("db", mode.args))
		reader.wantRows(rows, mode.generation).shutdown()
	}
	fresh.wantLocalReads()
	if s.localObjects()[old] == "" {
		r.Errorf("%s has no copy, though a checkpoint keeps it", old)
	}

	for _, checkpoint := range r.manifest("db").Checkpoints {
		w.do("delete_checkpoint", at("db", args{"checkpoint": checkpoint.ID}))
	}
	w.open("db", settings)
	eventually(r.T, "only the live SSTs have copies", func() bool {
		live := r.manifest("db").AllSSTViews()
		return r.has(boundary) && s.hasExactly(live) && standby.hasExactly(live) && fresh.hasExactly(live)
	})
}

func cloneAndUnion(r *rig) {
	w := r.direct()
	w.open("left", quietSettings()).write(0, 100, 1).shutdown()
	w.open("right", quietSettings()).write(100, 200, 1).shutdown()
	for root, parents := range map[string]args{"clone": {"left": nil}, "union": {"left": []int{10, 50}, "right": []int{120, 180}}} {
		s := r.sidecar("--root", root)
		w := s.worker()
		w.do("clone", at(root, args{"parents": parents}))
		w.open(root, quietSettings()).write(300, 310, 1).wantRows(110, 1).shutdown()
		r.compareFormats(w, root, root)
		s.wantLocalReads()
		s.stop()
		if strings.Contains(strings.ToUpper(s.log.String()), "WARN") {
			r.Errorf("%s: nothing is wrong, and the log warns", root)
		}
	}
}

func segments(r *rig) {
	s := r.sidecar("--segment", "key000001")
	w := s.worker()
	w.do("open", at("db", args{"changes": quietSettings(), "cache": false, "segments": true}))
	w.write(0, 300, 1).wantRows(300, 1).shutdown()
	m := r.manifest("db")
	if len(m.Segments) != 3 || !s.hasExactly(m.Segments[1].SSTViews()) {
		r.Errorf("%d segments and the copies %v; want those of the second of three", len(m.Segments), s.localObjects())
	}
	r.compareFormats(w, "db", "segments")
}

func walBucket(r *rig) {
	s := r.sidecar()
	opening := at("db", args{"changes": quietSettings(), "cache": false, "wal": args{
		"url": "s3://" + r.server.Bucket(r, "wal"),
		"env": args{"AWS_ENDPOINT": r.server.Endpoint, "AWS_ACCESS_KEY_ID": s3test.AccessKey, "AWS_SECRET_ACCESS_KEY": s3test.SecretKey},
	}})
	w := s.worker()
	w.do("open", opening)
	w.write(0, 100, 1).do("put", args{"from": 100, "to": 110, "generation": 1, "size": size})
	w.Stop()
	w = s.worker()
	w.do("open", opening)
	w.wantRows(110, 1)
	s.wantLocalReads()
	if r.has(slateformat.WALPath("db", 1)) {
		r.Error("the WAL is in the database's bucket")
	}
}

// collectPast runs a writer in the bucket until its collector has removed the manifest after a given one.
func (r *rig) collectPast(id uint64) {
	r.Helper()
	settings := quietSettings()
	settings["garbage_collector_options"] = args{"manifest_options": args{"interval": "300ms", "min_age": "1s"}}
	w := r.direct().open("db", settings).write(0, 10, 1).write(0, 10, 1)
	eventually(r.T, "old manifests are collected", func() bool { return r.has(boundary) && !r.has(slateformat.ManifestPath("db", id+1)) })
	w.shutdown()
}

// The writer's next manifest number is free again, so only the boundary tells it of its successor.
func fencedWriter(r *rig, policy string) {
	r.collectPast(0)
	asleep := quietSettings()
	asleep["manifest_poll_interval"] = "3600s"
	w := r.sidecar("--policy", policy).worker().open("db", asleep)
	w.do("put", args{"from": 10, "to": 11, "generation": 1, "size": size})
	r.collectPast(r.manifest("db").ID)
	w.send("flush", nil)
	refusal := w.receive("flush").Error
	if !strings.Contains(refusal, "FENCED") {
		r.Errorf("the flush ended with %q, want it fenced", refusal)
	}
}

func idle(r *rig, flags ...string) {
	r.collectPast(0)
	var asked, passed atomic.Int64
	link := &s3test.Server{Endpoint: r.proxy(r.server.Endpoint, func(*http.Request) { passed.Add(1) })}
	s := startSidecar(r.T, r.program, link, r.TempDir(), flags...)
	settings := quietSettings()
	settings["manifest_poll_interval"] = "20ms"
	newWorker(r.T, r.proxy(s.endpoint(), func(*http.Request) { asked.Add(1) }), sidecarAccess, sidecarSecret).open("db", settings)
	asked.Store(0)
	passed.Store(0)
	eventually(r.T, "the database has polled", func() bool { return asked.Load() >= 100 })
	const underWay = 3 // when the count began
	calls, requests := passed.Load(), asked.Load()
	if calls > requests+underWay {
		r.Errorf("%d requests of SlateDB made %d calls to the bucket", requests, calls)
	}
}

func largeSSTs(r *rig) {
	s := r.sidecar()
	w := newWorker(r.T, s.endpoint(), sidecarAccess, sidecarSecret, "AWS_CHECKSUM_ALGORITHM=sha256", "AWS_REQUEST_PAYER=true")
	w.open("db", args{}).do("put", args{"from": 0, "to": 12, "generation": 1, "size": 1 << 20})
	w.do("flush", nil)
	w.do("scan", args{"generation": 1, "size": 1 << 20}).check(r.T, "large rows", 12)
	s.wantLocalReads()
	downloaded, inParts := s.counters().Counters.DownloadedBytes, strings.Contains(s.page("metrics"), `operation="UploadPart"`)
	if downloaded > 0 || !inParts {
		r.Errorf("%d bytes were downloaded, want none; uploaded in parts: %v", downloaded, inParts)
	}
}

func oldVersion(r *rig) {
	need.Ask(r.T, need.SlateDB)
	s := r.sidecar()
	w := startWorker(r.T, &slatenode.Options{
		Command: []string{need.Program(r.T, need.Node), "worker.mjs"}, Endpoint: s.endpoint(), Access: sidecarAccess, Secret: sidecarSecret,
	})
	w.open("db", args{"l0_sst_size_bytes": 65536, "manifest_poll_interval": "300ms", "compactor_options.poll_interval": "300ms"})
	for from := 0; from < rows; from += 100 {
		w.write(from, from+100, 1)
	}
	eventually(r.T, "SSTs are compacted", func() bool { return len(r.manifest("db").Root.SortedRuns) > 0 })
	w.wantRows(rows, 1).shutdown()
	s.wantLocalReads()
}
