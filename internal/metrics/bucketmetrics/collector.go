// Package bucketmetrics exports Prometheus metrics on how far a bucket is behind the file that bucketdb.Follow
// pushes. It is separate so that package bucketdb does not depend on Prometheus.
package bucketmetrics

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stardustdb/stardust/bucketdb"
)

// Collector is a prometheus.Collector for the status updates of one Follow. It may be
// used concurrently.
type Collector struct {
	now   func() time.Time
	descs [len(metrics)]*prometheus.Desc

	mu          sync.Mutex
	last        bucketdb.Status
	failures    int64
	pushes      int64
	pushedBytes int64
	failedGCs   int64
}

// metrics describes the exported metrics, in the order in which Collect lists their values.
var metrics = [...]struct {
	name, help string
	kind       prometheus.ValueType
}{
	{"lag_seconds", "For how long the bucket has lacked something of the file; 0 when it lacks nothing.", prometheus.GaugeValue},
	{"file_revision", "The file's latest revision.", prometheus.GaugeValue},
	{"pushed_revision", "The latest revision that the bucket has.", prometheus.GaugeValue},
	{"pushes_total", "Pushes that succeeded.", prometheus.CounterValue},
	{"push_failures_total", "Pushes that failed.", prometheus.CounterValue},
	{"pushed_bytes_total", "Bytes of packs that were sent.", prometheus.CounterValue},
	{"commits_total", "Commits of a live database that the bucket took.", prometheus.CounterValue},
	{"commit_failures_total", "Commits of a live database that failed.", prometheus.CounterValue},
	{"read_failures_total", "Reads of a live database that the bucket failed.", prometheus.CounterValue},
	{"gc_failures_total", "Runs of gc that failed.", prometheus.CounterValue},
}

// NewCollector returns a collector that has seen no status yet. now is the
// clock that Follow uses; nil means time.Now.
func NewCollector(now func() time.Time) *Collector {
	c := &Collector{now: now}
	if now == nil {
		c.now = time.Now //nolint:forbidigo // the default clock
	}
	for i, m := range metrics {
		c.descs[i] = prometheus.NewDesc("stardust_bucket_"+m.name, m.help, nil, nil)
	}
	return c
}

// Listen records a status update. Call it from FollowOptions.Status.
func (c *Collector) Listen(s bucketdb.Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = s
	switch {
	case s.Report == nil: // this status only announces the start of a push
		return
	case s.Err != nil:
		c.failures++
	default:
		c.pushes++
	}
	c.pushedBytes += s.Report.Stored
}

// ListenToGC records the result of a run of GC. Call it from ReplicateOptions.Collected.
func (c *Collector) ListenToGC(_ *bucketdb.GCReport, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.failedGCs++
	}
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(to chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	lag := 0.0
	if !c.last.Since.IsZero() {
		lag = max(0, c.now().Sub(c.last.Since).Seconds())
	}
	for i, value := range [len(metrics)]float64{
		lag, float64(c.last.Local), float64(c.last.Pushed), float64(c.pushes), float64(c.failures), float64(c.pushedBytes),
		float64(c.last.Commits), float64(c.last.FailedCommits), float64(c.last.FailedReads), float64(c.failedGCs),
	} {
		to <- prometheus.MustNewConstMetric(c.descs[i], metrics[i].kind, value)
	}
}
