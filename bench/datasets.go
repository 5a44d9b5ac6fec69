package main

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/testing/slatenode"
)

// datasetsPython has the peers of the case datasets. tools/install-bench-peers.sh installs it.
const datasetsPython = "bin/peers/datasets/bin/python"

// datasetJob is a row of the table. Each run of it is a new process, whose time includes opening the store.
type datasetJob struct {
	title string
	op    string // the method of datasets.py
	// machine names the directory with the tool's cache. Empty means a new one for each run.
	machine string
}

func datasetJobs() []datasetJob {
	return []datasetJob{
		{"read a file of 10 KB", "sample", ""},
		{"the same, with a warm cache", "sample", "reader"},
		{"read 200 such files", "samples", ""},
		{"read 10 MB of a file of 100 MB", "tensor", ""},
		{"read a Parquet column of 14 MB", "column", ""},
		{"read a file of 100 MB", "model", ""},
		{"save it with a tenth changed", "save", "writer"},
	}
}

// distantBucket delays and counts the requests to a server.
type distantBucket struct {
	proxy *countingProxy
	line  atomic.Pointer[line] // nil for no limit on bandwidth
	mu    sync.Mutex
	trips int // the longest chain of finished requests of which each began after the last had ended
}

func (d *distantBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	d.mu.Lock()
	depth := d.trips + 1
	d.mu.Unlock()
	<-time.After(lakeLatency)
	d.mu.Lock()
	d.trips = max(d.trips, depth) // before the answer, which lets the client send its next request
	d.mu.Unlock()
	if l := d.line.Load(); l != nil {
		w, r.Body = l.limit(w, r.Body)
	}
	d.proxy.ServeHTTP(w, r)
}

// taken describes the requests since its last call.
func (d *distantBucket) taken() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	trips, traffic := d.trips, d.proxy.taken()
	d.trips = 0
	return fmt.Sprintf("%d, %d, %.1f", traffic.requests, trips, float64(traffic.bytes)/1e6)
}

// datasetsRun is one run of a case whose jobs are in Python.
type datasetsRun struct {
	b        *bench
	bucket   *distantBucket
	endpoint string
	root     string // of the project
	script   string
	input    string // what the script is to store, if it has a choice
}

// withDistantBucket calls run once the bucket and the library are ready for a script's jobs.
func withDistantBucket(b *bench, script string, run func(*datasetsRun) error) error {
	if _, absent := os.Stat(datasetsPython); errors.Is(absent, os.ErrNotExist) {
		b.lacks("icechunk")
		return nil
	}
	server, err := b.startMinIO()
	if server == nil {
		return err
	}
	defer server.stop()
	r := &datasetsRun{b: b, script: script, bucket: &distantBucket{proxy: newCountingProxy(server.endpoint)}}
	endpoint, stop, err := b.serve(serveHTTP(r.bucket))
	if err != nil {
		return err
	}
	defer stop()
	r.endpoint = endpoint
	if r.root, err = os.Getwd(); err != nil {
		return err
	}
	if err := b.program("make", "-C", r.root, "shared", "BUILD="+b.dir, "SONAME=libstardust.so").work(); err != nil {
		return err
	}
	return run(r)
}

// datasets compares a database in a bucket with s3fs, icechunk and DVC, from Python.
func datasets(b *bench) error {
	return withDistantBucket(b, "datasets.py", func(r *datasetsRun) error {
		tools := []string{"Stardust", "s3fs", "icechunk", "DVC"}
		b.figures.begin(append([]string{"ms (requests, round trips, MB)"}, tools...)...)
		return r.measureAll(tools, "sample", datasetJobs())
	})
}

// measureAll has each tool publish its data, and warm the machine "reader" with one job, if that is named. It then adds the rows
// of some jobs.
func (r *datasetsRun) measureAll(tools []string, warming string, jobs []datasetJob) error {
	for _, tool := range tools {
		for _, job := range []datasetJob{{op: "publish", machine: "writer"}, {op: warming, machine: "reader"}} {
			if job.op == "" {
				continue
			}
			if _, err := r.step(tool, job, new(string)).run(); err != nil {
				return err
			}
		}
	}
	for _, job := range jobs {
		if err := r.measure(tools, job); err != nil {
			return err
		}
	}
	return nil
}

// measure adds the row of one job. The first tool is Stardust.
func (r *datasetsRun) measure(tools []string, job datasetJob) error {
	var steps []step
	var columns []int
	counts := make([]string, len(tools))
	for i, tool := range tools {
		if tool != "icechunk" || job.op != "column" { // it stores only arrays
			steps, columns = append(steps, r.step(tool, job, &counts[i])), append(columns, i)
		}
	}
	took, err := turns(r.b.ctx, r.b.rounds, steps...)
	if err != nil {
		return err
	}
	cells, seconds := slices.Repeat([]string{"–"}, len(tools)), make([]float64, len(steps))
	for i, column := range columns {
		seconds[i] = median(took[i].wall)
		cells[column] = fmt.Sprintf("%.0f (%s)", seconds[i]*1e3, counts[column])
	}
	r.b.figures.line(append([]string{job.title}, cells...)...)
	r.b.add(row{what: job.title + ", the best peer's time", ratio: seconds[0] / slices.Min(seconds[1:]), bar: 0.5, atMost: true})
	return nil
}

// step returns a run of a job in a new process, whose imports are not timed. It describes the job's requests in counts.
func (r *datasetsRun) step(tool string, job datasetJob, counts *string) step {
	var worker *slatenode.Worker
	home := filepath.Join(r.b.dir, tool+r.input, cmp.Or(job.machine, "new"))
	do := func(op string) error {
		_, err := worker.Do(op, slatenode.Args{"job": job.op})
		return err
	}
	return step{
		before: func() (err error) {
			if worker, err = r.startWorker(tool, home); err != nil {
				return err
			}
			err = do("prepare")
			r.bucket.taken()
			return err
		},
		work: func() error { return do(job.op) },
		after: func() error {
			*counts = r.bucket.taken()
			err := do("check")
			worker.Stop()
			return errors.Join(err, os.RemoveAll(filepath.Join(r.b.dir, tool+r.input, "new")))
		},
	}
}

func (r *datasetsRun) startWorker(tool, home string) (*slatenode.Worker, error) {
	if err := os.MkdirAll(home, 0o700); err != nil {
		return nil, err
	}
	return slatenode.Start(r.b.ctx, &slatenode.Options{
		Command: []string{filepath.Join(r.root, datasetsPython), filepath.Join(r.root, "bench", r.script), tool, home, r.input},
		Env: []string{
			"PYTHONPATH=" + filepath.Join(r.root, "bindings/python"), "STARDUST_LIBRARY=" + filepath.Join(r.b.dir, "libstardust.so"),
			"XDG_CACHE_HOME=" + filepath.Join(home, "cache"), "DVC_SITE_CACHE_DIR=" + filepath.Join(home, "cache"), "DVC_NO_ANALYTICS=1",
			"PYTHONDONTWRITEBYTECODE=1", "BUCKET=" + benchBucket, "AWS_ENDPOINT_URL=" + r.endpoint, "AWS_EC2_METADATA_DISABLED=true",
		},
		Endpoint: r.endpoint, Access: benchAccess, Secret: benchSecret, Limit: nodeLimit,
	})
}
