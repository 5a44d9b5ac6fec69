package main

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	gateway "github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/gateway/sidecar"
	"github.com/stardustdb/stardust/internal/testing/slatenode"
	"github.com/stardustdb/stardust/mirror"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
)

// lakeLatency is how far away the bucket of the table is.
const lakeLatency = 30 * time.Millisecond

// lakeQueries compares warm queries of a Delta table through a sidecar with direct ones.
// DuckDB takes part if DUCKDB_HTTPFS names the file of its extension httpfs.
func lakeQueries(b *bench) error {
	const python = "bin/_python-data/bin/python"
	if _, absent := os.Stat("bin/_tables"); errors.Is(absent, os.ErrNotExist) {
		b.lacks("Polars")
		return nil
	}
	keys := map[string]string{benchAccess: benchSecret}
	bucket, err := gateway.NewHandler(memstore.New(nil), gateway.Options{Bucket: "lake", Credentials: keys})
	if err != nil {
		return err
	}
	var requests, ofData atomic.Int64
	direct, stop, err := b.serve(serveHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if strings.HasSuffix(r.URL.Path, ".parquet") {
			ofData.Add(1)
		}
		<-time.After(lakeLatency)
		bucket.ServeHTTP(w, r)
	})))
	if err != nil {
		return err
	}
	defer stop()
	worker, err := slatenode.Start(b.ctx, &slatenode.Options{
		Command: []string{python, "bench/lake.py"}, Env: []string{"PYTHONPATH=bin/_tables", "AWS_EC2_METADATA_DISABLED=true"},
		Access: benchAccess, Secret: benchSecret, Limit: nodeLimit,
	})
	if err != nil {
		return err
	}
	defer worker.Stop()
	if _, err := worker.Do("write", slatenode.Args{"endpoint": direct}); err != nil {
		return err
	}
	through, closeSidecar, err := b.serveSidecar(direct, "lake", sidecar.Options{
		Dir: filepath.Join(b.dir, "sidecar-lake"), Policy: &mirror.KeepAll{WithoutWarming: true}, Warm: true,
		Immutable: []string{"**/*????????-????-????-????-????????????*"},
	})
	if err != nil {
		return err
	}
	defer func() { _ = closeSidecar() }() // its directory is removed
	queries := [][2]string{{"Polars reads the Delta table", "delta"}, {"Polars reads the Parquet files directly", "parquet"}}
	if os.Getenv("DUCKDB_HTTPFS") != "" {
		queries = append(queries, [2]string{"DuckDB reads the Parquet files directly", "duckdb"})
	}
	b.figures.begin("ms for a query", "sidecar", "direct")
	for _, query := range queries {
		var counts [2]string
		queryStep := func(i int, endpoint string) step {
			return step{work: func() error {
				_, err := worker.Do(query[1], slatenode.Args{"endpoint": endpoint})
				counts[i] = fmt.Sprintf("%d requests, %d of them for data", requests.Swap(0), ofData.Swap(0))
				return err
			}}
		}
		if err := queryStep(1, direct).work(); err != nil { // it loads the libraries
			return err
		}
		took, err := turns(b.ctx, b.rounds, queryStep(0, through), queryStep(1, direct))
		if err != nil {
			return err
		}
		cell := func(i int) string { return fmt.Sprintf("%.0f (%s)", median(took[i].wall)*1e3, counts[i]) }
		b.figures.line(query[0], cell(0), cell(1))
		b.add(row{what: query[0] + ", direct time", ratio: median(took[0].wall) / median(took[1].wall), bar: 0.5, atMost: true})
	}
	return nil
}
