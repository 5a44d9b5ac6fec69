package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/stardustdb/stardust/internal/testing/slatenode"
)

// pythonInstalled reports whether SlateDB for Python can take part, and says so when not.
func (b *bench) pythonInstalled() bool {
	_, err := os.Stat("bin/_slatedb")
	if errors.Is(err, os.ErrNotExist) {
		b.lacks("SlateDB for Python")
		return false
	}
	return true
}

// startPython starts a worker with SlateDB for Python. The caller stops it.
func (b *bench) startPython(endpoint string) (*slatenode.Worker, error) {
	return slatenode.Start(b.ctx, &slatenode.Options{
		Command: []string{"python3", "-B", filepath.Join(nodeFolder, "worker.py")}, Env: []string{"PYTHONPATH=bin/_slatedb"},
		Endpoint: endpoint, Access: benchAccess, Secret: benchSecret, Limit: nodeLimit,
	})
}

// slateDiskCache compares the CPU of a warm get from Python: through a sidecar, and with SlateDB's own disk cache.
func slateDiskCache(b *bench) error {
	const rows, gets = 2000, 1000
	if !b.pythonInstalled() {
		return nil
	}
	upstream, err := b.openUpstream()
	if err != nil {
		return err
	}
	defer upstream.close()
	sidecarURL, closeSidecar, err := b.openSidecar(upstream, "mirrored")
	if err != nil {
		return err
	}
	defer func() { _ = closeSidecar() }() // its directory is removed

	var steps []step
	var clientMicros [2][]float64
	for i, way := range []struct {
		endpoint, bucket, root string
		cacheFolder            any
	}{{sidecarURL, benchBucket, "mirrored", nil}, {upstream.url, slowBucket, "cached", filepath.Join(b.dir, "disk-cache")}} {
		w, err := b.startPython(way.endpoint)
		if err != nil {
			return err
		}
		defer w.Stop()
		random := rand.New(rand.NewPCG(1, 2))
		get := func() (float64, error) {
			got, err := w.Do("get", slatenode.Args{"keys": random.Perm(rows)[:gets], "generation": 1, "size": slateValue})
			if err != nil || len(got.Bad) > 0 {
				return 0, cmp.Or(err, fmt.Errorf("wrong values of the keys %v", got.Bad))
			}
			return got.Micros[0], nil
		}
		_, openErr := w.Do("open", slatenode.Args{"url": "s3://" + way.bucket, "path": way.root, "cache": false, "changes": slatenode.Args{
			"compactor_options": nil, "garbage_collector_options": nil, "manifest_poll_interval": "60s",
			"object_store_cache_options.root_folder": way.cacheFolder,
		}})
		_, putErr := w.Do("put", slatenode.Args{"from": 0, "to": rows, "generation": 1, "size": slateValue})
		_, flushErr := w.Do("flush", nil)
		_, warmErr := get()
		if err := cmp.Or(openErr, putErr, flushErr, warmErr); err != nil {
			return err
		}
		steps = append(steps, step{work: func() error {
			micros, err := get()
			clientMicros[i] = append(clientMicros[i], micros)
			return err
		}})
	}
	took, err := turns(b.ctx, b.rounds, steps...)
	if err != nil {
		return err
	}
	server := median(took[0].cpu) * 1e6 / gets // the sidecar runs in this process
	ours, theirs := median(clientMicros[0])/gets+server, median(clientMicros[1])/gets
	b.figures.begin("µs of CPU", "sidecar and client", "the sidecar's part", "SlateDB's disk cache")
	b.figures.line("a warm get from Python", fmt.Sprintf("%.0f", ours), fmt.Sprintf("%.0f", server), fmt.Sprintf("%.0f", theirs))
	b.add(row{what: "a warm get from Python, CPU of SlateDB's disk cache", ratio: ours / theirs, atMost: true})
	return nil
}
