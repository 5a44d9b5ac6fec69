package main

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/bucketdb/bucketmetrics"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
)

// following pushes until it is interrupted, which is not a failure, and reports each
// push.
func (p *pushing) following(ctx context.Context, db *stardust.DB, store objectstore.Store, to open.Place) error {
	collector := bucketmetrics.NewCollector(p.env.Now)
	stop, err := p.serveMetrics(ctx, collector)
	if err != nil {
		return err
	}
	defer stop()
	name := p.env.Name(open.Redacted(to.Text))
	err = bucketdb.Follow(ctx, db, store, &bucketdb.FollowOptions{
		PushOptions: bucketdb.PushOptions{Place: p.place, Plain: p.plain, Now: p.env.Now, Problem: p.env.Problem}, Every: p.every,
		Status: func(s bucketdb.Status) {
			collector.Listen(s)
			switch {
			case s.Report == nil:
			case s.Err != nil && !s.Again: // it is the command's own error
			case s.Err != nil:
				p.env.Notice("%s has been behind since %s: %s; trying again", name, s.Since.UTC().Format(time.RFC3339), ui.Explain(open.AboutStore(to.Text, s.Err)))
			case p.json:
				_ = p.env.PrintJSON(carriedReport(s.Report)) // see Flush
			case s.Report.Batches > 0:
				p.env.Println(carriedText("push", "Pushed", name, s.Report))
			}
			_ = p.env.Out.Flush() // a reader of the pipe waits for it; a broken pipe also fails the next write
		},
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// serveMetrics serves the metrics until stop is called, if that is asked for.
func (p *pushing) serveMetrics(ctx context.Context, collector prometheus.Collector) (stop func(), err error) {
	if p.metrics == "" {
		return func() {}, nil
	}
	registry := prometheus.NewRegistry()
	if err := registry.Register(collector); err != nil {
		return nil, err
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", p.metrics)
	if err != nil {
		return nil, ui.About("--metrics "+p.metrics, err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(listener) // it ends with Close
	}()
	p.env.Notice("metrics at http://%s/metrics", listener.Addr())
	return func() {
		_ = server.Close() // nothing is lost
		<-done
	}, nil
}
