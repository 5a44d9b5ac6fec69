package slatedb_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/need"
	"github.com/stardustdb/stardust/internal/slatenode"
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

// newWorker starts a worker whose object store is the S3 endpoint, or what its
// URLs say when the endpoint is empty.
func newWorker(t *testing.T, endpoint, access, secret string) *worker {
	t.Helper()
	w, err := slatenode.Start(t.Context(), &slatenode.Options{
		Node: need.Program(t, need.Node), Endpoint: endpoint, Access: access, Secret: secret, Limit: commandLimit,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)
	return &worker{t, w}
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
		"compactor_options": args{
			"poll_interval": "300ms", "manifest_update_timeout": "300s", "max_sst_size": 131072,
			"max_concurrent_compactions": 4, "max_fetch_tasks": 4,
			"scheduler_options": args{"min_compaction_sources": "4", "max_compaction_sources": "8"},
		},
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
