package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/stardustdb/stardust/internal/slatenode"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// rustRows is how many rows of 1,000 bytes each database has.
const rustRows = 250_000

// rustSide is a SlateDB 0.18 that reads in one way, and the directory of its copies.
type rustSide struct {
	*slatenode.Worker
	dir string
}

// slateRust compares the crate, the sidecar alone and SlateDB's own mirror, and then our Go
// library with that mirror.
func slateRust(b *bench) error {
	if !b.installed(peer{name: "cargo"}) {
		return nil
	}
	target := cmp.Or(os.Getenv("CARGO_TARGET_DIR"), "bin/_cargo")
	_, err := timedCommand(b.command("cargo", "build", "--release", "--locked", "--manifest-path", "bench/rust/Cargo.toml", "--target-dir", target))
	if err != nil {
		return err
	}
	upstream, err := b.openUpstream()
	if err != nil {
		return err
	}
	defer upstream.close()
	var sides []rustSide
	for _, way := range []string{"crate", "http", "own_mirror"} {
		side, stop, err := b.startRust(filepath.Join(target, "release", "slatedb-bench"), upstream, way)
		if err != nil {
			return err
		}
		defer stop()
		sides = append(sides, side)
	}
	syscall.Sync() // dirty pages cannot be dropped
	if err := b.rustReads(sides); err != nil {
		return err
	}
	for _, side := range sides {
		if err := side.do("close", nil); err != nil {
			return err
		}
	}
	return b.rustRanges(sides[2])
}

// startRust loads a database that is named after its way, opens it again, and reads it once.
func (b *bench) startRust(program string, upstream *slateUpstream, way string) (side rustSide, stop func(), err error) {
	endpoint, bucket, closeSidecar := upstream.url, slowBucket, func() error { return nil }
	side.dir = filepath.Join(b.dir, "sidecar-"+way)
	if way != "own_mirror" {
		bucket = benchBucket
		endpoint, closeSidecar, err = b.openSidecar(upstream, objectstore.Path(way))
		if err != nil {
			return side, nil, err
		}
	}
	open := slatenode.Args{"bucket": bucket, "root": way, "way": way, "dir": side.dir}
	options := &slatenode.Options{Command: []string{program}, Endpoint: endpoint, Access: benchAccess, Secret: benchSecret, Limit: nodeLimit}
	side.Worker, err = slatenode.Start(b.ctx, options)
	if err == nil {
		err = cmp.Or(side.do("open", open), side.do("load", slatenode.Args{"rows": rustRows}), side.do("close", nil))
		side.Stop()
	}
	if err == nil {
		side.Worker, err = slatenode.Start(b.ctx, options)
	}
	if err != nil {
		return side, nil, errors.Join(err, closeSidecar())
	}
	stop = func() {
		side.Stop()
		_ = closeSidecar() // its directory is removed
	}
	err = cmp.Or(side.do("open", open), side.do("scan", slatenode.Args{"count": rustRows, "ahead": 1 << 20}))
	if err != nil {
		stop()
	}
	return side, stop, err
}

func (s rustSide) do(op string, args slatenode.Args) error {
	_, err := s.Do(op, args)
	return err
}

// dropPages takes the copies of a directory out of the page cache.
func (b *bench) dropPages(dir string) error {
	files, err := filepath.Glob(filepath.Join(dir, "*.obj"))
	if len(files) == 0 {
		return errors.Join(err, fmt.Errorf("%s has no copies", dir))
	}
	for _, file := range files {
		err = cmp.Or(err, b.program("dd", "if="+file, "iflag=nocache", "count=0").work())
	}
	return err
}

func (b *bench) rustReads(sides []rustSide) error {
	b.figures.begin("µs for a row", "with the crate", "sidecar alone", "SlateDB's mirror")
	for _, c := range []struct {
		what, op string
		count    int
		args     slatenode.Args
		cold     bool
		bar      float64
	}{
		{"get, one caller", "get", 10_000, slatenode.Args{"callers": 1}, false, 0.5},
		{"get, 16 callers", "get", 16_000, slatenode.Args{"callers": 16}, false, 0.65},
		{"scan, defaults", "scan", 40_000, slatenode.Args{}, false, 0.65},
		{"scan, reading 1 MiB ahead", "scan", rustRows, slatenode.Args{"ahead": 1 << 20}, false, 1},
		{"cold page cache: get, one caller", "get", 800, slatenode.Args{"callers": 1}, true, 0},
		{"cold page cache: get, 16 callers", "get", 800, slatenode.Args{"callers": 16}, true, 0},
		{"cold page cache: scan, defaults", "scan", 40_000, slatenode.Args{}, true, 0},
		{"cold page cache: scan, reading 1 MiB ahead", "scan", rustRows, slatenode.Args{"ahead": 1 << 20}, true, 0},
	} {
		c.args["rows"], c.args["count"] = rustRows, c.count
		steps := make([]step, len(sides))
		for i, side := range sides {
			steps[i].work = func() error { return side.do(c.op, c.args) }
			if c.cold {
				steps[i].before = func() error { return b.dropPages(side.dir) }
			}
		}
		if err := b.summarize(c.what, c.bar, c.count, steps...); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) rustRanges(theirs rustSide) error {
	ours, err := b.openLocalObject("go", &mirror.KeepAll{WithoutWarming: true}, true)
	if err != nil {
		return err
	}
	defer ours.close()
	if err := theirs.do("store", slatenode.Args{"dir": filepath.Join(b.dir, "ranges"), "size": readObject}); err != nil {
		return err
	}
	b.figures.begin("µs for a ranged get", "our Go library, verified", "SlateDB's mirror")
	// Their get returns new memory, so ours reads into new memory too.
	read := func(p []byte, off int64) error { return b.get(ours)(make([]byte, len(p)), off) }
	for _, c := range []struct {
		what                   string
		length, callers, count int
	}{{"4 KiB, one caller", 4 << 10, 1, 32_000}, {"4 KiB, 16 callers", 4 << 10, 16, 32_000}, {"1 MiB, one caller", 1 << 20, 1, 1000}} {
		args := slatenode.Args{"count": c.count, "length": c.length, "callers": c.callers}
		err := b.summarize(c.what, 0, c.count, batch(read, c.callers, c.count, int64(c.length)), step{work: func() error { return theirs.do("ranges", args) }})
		if err != nil {
			return err
		}
	}
	return nil
}

// summarize has steps of count operations take turns, and adds a line with each one's µs for an operation.
// The first step is ours, and the last that of SlateDB's mirror.
func (b *bench) summarize(what string, bar float64, count int, steps ...step) error {
	took, err := turns(b.ctx, b.rounds, steps...)
	if err != nil {
		return err
	}
	cells := []string{what}
	for _, one := range took {
		cells = append(cells, fmt.Sprintf("%.1f", median(one.wall)*1e6/float64(count)))
	}
	b.figures.line(cells...)
	ratio := median(took[0].wall) / median(took[len(took)-1].wall)
	b.add(row{what: what + ", time of SlateDB's mirror", ratio: ratio, bar: bar, atMost: true, details: strings.Join(cells[1:], ", ") + " µs"})
	return nil
}
