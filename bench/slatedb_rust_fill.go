package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/internal/testing/slatenode"
	"github.com/stardustdb/stardust/objectstore"
)

// fillRows is how many rows of 1,000 bytes are loaded, and then downloaded by a new node.
const fillRows = 200_000

// slateFills compares how long it takes to fill a directory: by writing a database, and by opening it
// on a new node until every SST is local.
func slateFills(b *bench) error {
	if !b.installed(peer{name: "cargo"}) {
		return nil
	}
	program, err := b.buildRust()
	if err != nil {
		return err
	}
	// The sidecar leaves the SHA-256 of an upload to a bucket that is known to check it, and computes it for any other.
	// Both buckets here are the same server, which does check it. They differ only in the name that they give.
	checking, err := b.openUpstreamNamed("MinIO")
	if err != nil {
		return err
	}
	defer checking.close()
	other, err := b.openUpstream()
	if err != nil {
		return err
	}
	defer other.close()
	b.figures.begin("µs for a row", "with the crate", "SlateDB's mirror")
	loads, _ := b.fillSteps(program, checking, "filled-")
	if err := b.summarize("load 200 MB, a bucket like Amazon S3 or MinIO", 1.1, fillRows, loads...); err != nil {
		return err
	}
	loads, warms := b.fillSteps(program, other, "filled-")
	if err := b.summarize("load 200 MB, any other bucket", 1.1, fillRows, loads...); err != nil {
		return err
	}
	// The sidecar warms from its start, so that start cannot be left out. It is timed apart, with an empty database.
	_, starts := b.fillSteps(program, other, "empty-")
	took, err := turns(b.ctx, b.rounds, slices.Concat(warms, starts)...)
	if err != nil {
		return err
	}
	perRow := func(i int) float64 { return median(took[i].wall) * 1e6 / fillRows }
	ours, theirs := perRow(0)-perRow(2), perRow(1)-perRow(3)
	b.figures.line("start a node with an empty database", fmt.Sprintf("%.1f", perRow(2)), fmt.Sprintf("%.1f", perRow(3)))
	b.figures.line("warm a new node, beyond that start", fmt.Sprintf("%.1f", ours), fmt.Sprintf("%.1f", theirs))
	b.add(row{what: "warm a new node, time of SlateDB's mirror", ratio: ours / theirs, bar: 0.8, atMost: true})
	return nil
}

// fillSteps returns the steps that load a database, and those that then warm a new node. Ours come first.
func (b *bench) fillSteps(program string, upstream *slateUpstream, prefix string) (loads, warms []step) {
	for _, way := range []string{"crate", "own_mirror"} {
		var node rustReader
		root := prefix + way
		start := func() (err error) {
			node, err = b.startRust(program, upstream, way, root)
			return err
		}
		stop := func() error { return node.stop() }
		loads = append(loads, step{
			before: func() error { return cmp.Or(upstream.remove(b.ctx, root), start()) },
			work:   func() error { return node.do("load", slatenode.Args{"rows": fillRows}) },
			after:  stop,
		})
		warms = append(warms, step{work: start, after: stop})
	}
	return loads, warms
}

// remove deletes a database.
func (u *slateUpstream) remove(ctx context.Context, root string) error {
	for object, err := range u.store.List(ctx, &objectstore.ListOptions{Prefix: root + "/"}) {
		if err == nil {
			err = u.store.Delete(ctx, object.Path)
		}
		if err != nil {
			return fmt.Errorf("remove %s: %w", root, err)
		}
	}
	return nil
}
