package sidecar

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/metrics/mirrormetrics"
)

// metrics are the sidecar's own; the mirror and the upstream bring collectors.
type metrics struct {
	registry       *prometheus.Registry
	requests       *prometheus.CounterVec
	seconds        *prometheus.HistogramVec
	sent           prometheus.Counter
	received       prometheus.Counter
	fallbackReads  prometheus.Counter
	fallbackWrites prometheus.Counter
	forwardedReads prometheus.Counter
}

// newMetrics returns the metrics of a sidecar. isLimited says that its policy keeps only what fits a limit.
func newMetrics(s *Sidecar, isLimited bool) (*metrics, error) {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "stardust_s3_requests_total", Help: "Requests served, by S3 operation and HTTP status.",
		}, []string{"operation", "status"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "stardust_s3_request_seconds", Help: "Time from a request's arrival to its last byte.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 4, 10),
		}, []string{"operation"}),
		sent: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "stardust_s3_sent_bytes_total", Help: "Bytes of response bodies.",
		}),
		received: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "stardust_s3_received_bytes_total", Help: "Decoded bytes of request bodies.",
		}),
		fallbackReads: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "stardust_sidecar_reads_not_local_total", Help: "Reads that went upstream because the local disk failed.",
		}),
		fallbackWrites: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "stardust_sidecar_writes_not_local_total", Help: "Writes that are durable upstream but whose local part failed.",
		}),
		forwardedReads: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "stardust_sidecar_forwarded_reads_total", Help: "GETs that went past the mirror, for a header or a parameter that it does not serve.",
		}),
	}
	ready := boolGauge("stardust_sidecar_ready", "1 while everything that the policy keeps is local.", func() bool {
		state := s.health().state
		return state == warmed || state == idle
	})
	degraded := boolGauge("stardust_sidecar_degraded", "1 while something that the policy keeps cannot be made local; /readyz says why.", func() bool {
		return s.health().state == degraded
	})
	limited := boolGauge("stardust_sidecar_limited", "1 if the copies have a limit, so that reads from the bucket are normal.", func() bool { return isLimited })
	others := prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "stardust_sidecar_other_roots_total", Help: "Calls for the manifests of other databases, which pass unmirrored.",
	}, func() float64 {
		if s.database == nil {
			return 0
		}
		return float64(s.database.OtherRoots())
	})
	for _, c := range []prometheus.Collector{
		m.requests, m.seconds, m.sent, m.received, m.fallbackReads, m.fallbackWrites, m.forwardedReads,
		ready, degraded, limited, others,
		mirrormetrics.NewCollector(s.mirror), s.calls,
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	} {
		if err := m.registry.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// boolGauge returns a gauge that is 1 while a condition holds, and else 0.
func boolGauge(name, help string, holds func() bool) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
		if holds() {
			return 1
		}
		return 0
	})
}

// observe counts a request.
func (m *metrics) observe(o s3.Observation) {
	m.requests.WithLabelValues(o.Operation, strconv.Itoa(o.Status)).Inc()
	m.seconds.WithLabelValues(o.Operation).Observe(o.Duration.Seconds())
	m.sent.Add(float64(o.Sent))
	m.received.Add(float64(o.Received))
}
