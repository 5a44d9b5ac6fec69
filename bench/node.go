package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust/internal/testing/slatenode"
)

// nodeFolder holds SlateDB and the program that drives it, which the end-to-end
// tests use, too.
const nodeFolder = "e2e/slatedb"

// nodeLimit bounds every command of a worker: a SlateDB that can't reach its
// endpoint waits for ever.
const nodeLimit = 2 * time.Minute

// slateSources is the number of SSTs in L0 that a compaction begins with.
const slateSources = 4

// nodeInstalled reports whether SlateDB can take part, and says so when not.
func (b *bench) nodeInstalled() bool {
	_, err := exec.LookPath("node")
	if err == nil {
		_, err = os.Stat(filepath.Join(nodeFolder, "node_modules", "@slatedb", "uniffi", "package.json"))
	}
	if err != nil {
		b.lacks("SlateDB for Node.js")
	}
	return err == nil
}

// startNode starts a worker whose S3 endpoint is given; empty when it uses files.
// The caller stops it.
func (b *bench) startNode(endpoint string) (*slatenode.Worker, error) {
	return slatenode.Start(b.ctx, &slatenode.Options{
		Command:  []string{"node", filepath.Join(nodeFolder, "worker.mjs")},
		Endpoint: endpoint, Access: benchAccess, Secret: benchSecret, Limit: nodeLimit,
	})
}

// slateSettings make a small database behave like a large one: many flushes and
// compactions of SSTs of a size.
func slateSettings(sst int) slatenode.Args {
	return slatenode.Args{
		"l0_sst_size_bytes": sst, "l0_max_ssts": 16, "max_unflushed_bytes": 64 * sst,
		"flush_interval": "100ms", "manifest_poll_interval": "300ms", "min_filter_keys": 10,
		"compactor_options": slatenode.Args{
			"poll_interval": "300ms", "manifest_update_timeout": "300s", "max_sst_size": 2 * sst,
			"max_concurrent_compactions": 4, "max_fetch_tasks": 4,
			"scheduler_options": slatenode.Args{"min_compaction_sources": fmt.Sprint(slateSources), "max_compaction_sources": "8"},
		},
		"garbage_collector_options": nil,
	}
}
