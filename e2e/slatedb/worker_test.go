package slatedb_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/slatenode"
)

// commandLimit bounds every worker command: a SlateDB that can't reach its endpoint
// waits forever.
const commandLimit = 5 * time.Minute

// worker is a SlateDB in a process of its own, for one test.
type worker struct {
	t *testing.T
	*slatenode.Worker
}

type (
	args   = slatenode.Args
	answer struct{ slatenode.Answer }
)

// newWorker starts today's SlateDB at an S3 endpoint, with further variables.
func newWorker(t *testing.T, endpoint, access, secret string, env ...string) *worker {
	t.Helper()
	return startWorker(t, &slatenode.Options{
		Command:  []string{need.Program(t, need.Python), "-B", "worker.py"},
		Env:      append(env, "PYTHONPATH="+need.Program(t, need.SlateDBPython)),
		Endpoint: endpoint, Access: access, Secret: secret,
	})
}

func startWorker(t *testing.T, options *slatenode.Options) *worker {
	t.Helper()
	options.Limit = commandLimit
	w, err := slatenode.Start(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)
	return &worker{t, w}
}

// at names a database, with more arguments.
func at(path string, more args) args {
	all := args{"url": "s3://" + bucket, "path": path}
	maps.Copy(all, more)
	return all
}

func (w *worker) open(path string, settings args) *worker {
	w.t.Helper()
	w.do("open", at(path, args{"changes": settings, "cache": false}))
	return w
}

// write puts the rows [from, to) into SSTs.
func (w *worker) write(from, to, generation int) *worker {
	w.t.Helper()
	w.do("put", args{"from": from, "to": to, "generation": generation, "size": size})
	w.do("flush", nil)
	return w
}

func (w *worker) wantRows(count, generation int) *worker {
	w.t.Helper()
	w.do("scan", args{"generation": generation, "size": size}).check(w.t, "a scan", count)
	return w
}

func (w *worker) shutdown() {
	w.t.Helper()
	w.do("shutdown", nil)
}

// quietSettings make small SSTs, which stay as they are.
func quietSettings() args {
	return args{
		"l0_sst_size_bytes": 65536, "l0_max_ssts": 256, "l0_max_ssts_per_key": 256,
		"compactor_options": nil, "garbage_collector_options": nil,
	}
}

// send gives the worker a command; receive waits for its answer.
func (w *worker) send(op string, a args) {
	w.t.Helper()
	if err := w.Send(op, a); err != nil {
		w.t.Fatal(err)
	}
}

func (w *worker) receive(op string) answer {
	w.t.Helper()
	a, err := w.Receive(op)
	if err != nil {
		w.t.Fatal(err)
	}
	return answer{a}
}

// do runs a command that must succeed.
func (w *worker) do(op string, a args) answer {
	w.t.Helper()
	got, err := w.Do(op, a)
	if err != nil {
		w.t.Fatal(err)
	}
	return answer{got}
}

// smallSettings make SSTs, flushes, compactions and collections frequent.
func smallSettings() args {
	age := func(age string) args { return args{"interval": "1s", "min_age": age} }
	return args{
		"l0_sst_size_bytes": 65536, "l0_max_ssts": 16, "max_unflushed_bytes": 4194304,
		"flush_interval": "100ms", "manifest_poll_interval": "300ms", "min_filter_keys": 10,
		"compactor_options.poll_interval": "300ms", "compactor_options.commit_compacted_interval": "300ms",
		"compactor_options.worker.compactions_poll_interval": "300ms", "compactor_options.worker.max_sst_size": 131072,
		"compactor_options.scheduler_options": args{"min_compaction_sources": "4", "max_compaction_sources": "8"},
		"garbage_collector_options": args{
			"manifest_options": age("2s"), "wal_options": age("2s"),
			"compacted_options": age("2s"), "compactions_options": age("2s"),
		},
	}
}

// span returns the keys [from, to) in steps.
func span(from, to, step int) (keys []int) {
	for i := from; i < to; i += step {
		keys = append(keys, i)
	}
	return keys
}

func (a answer) check(t *testing.T, what string, want int) {
	t.Helper()
	if len(a.Bad) > 0 || a.Count != want {
		t.Errorf("%s: %d rows, want %d; wrong: %s", what, a.Count, want, fmt.Sprint(a.Bad))
	}
}
