package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/internal/testing/slatenode"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// rustRows is how many rows of 1,000 bytes each database has.
const rustRows = 250_000

// rustReader is a SlateDB 0.19 that reads in one way, and the directory of its copies.
type rustReader struct {
	*slatenode.Worker
	dir          string
	open         slatenode.Args
	closeSidecar func() error
}

// slateRust compares the crate, the sidecar alone and SlateDB's own mirror, and then our Go
// library with that mirror.
func slateRust(b *bench) error {
	if !b.installed(peer{name: "cargo"}) {
		return nil
	}
	program, err := b.buildRust()
	if err != nil {
		return err
	}
	upstream, err := b.openUpstream()
	if err != nil {
		return err
	}
	defer upstream.close()
	var readers []rustReader
	for _, way := range []string{"crate", "http", "own_mirror"} {
		reader, err := b.startRust(program, upstream, way, way)
		if err != nil {
			return err
		}
		defer func() { _ = reader.stop() }() // the database is closed below
		readers = append(readers, reader)
		err = cmp.Or(reader.do("load", slatenode.Args{"rows": rustRows}), reader.reopen(), reader.do("scan", slatenode.Args{"count": rustRows, "ahead": 1 << 20}))
		if err != nil {
			return err
		}
	}
	syncDisks() // dirty pages cannot be dropped
	if err := b.rustReads(readers); err != nil {
		return err
	}
	for _, reader := range readers {
		if err := reader.do("close", nil); err != nil {
			return err
		}
	}
	return b.rustRanges(readers[2])
}

// buildRust builds the program that runs a SlateDB, and returns its path.
func (b *bench) buildRust() (string, error) {
	target := cmp.Or(os.Getenv("CARGO_TARGET_DIR"), "bin/_cargo")
	_, err := timedCommand(b.command("cargo", "build", "--release", "--locked", "--manifest-path", "bench/rust/Cargo.toml", "--target-dir", target))
	return filepath.Join(target, "release", "slatedb-bench"), err
}

// startRust starts a SlateDB and opens a database, whose SSTs are then local.
func (b *bench) startRust(program string, upstream *slateUpstream, way, root string) (reader rustReader, err error) {
	endpoint, bucket := upstream.url, slowBucket
	reader.dir, reader.closeSidecar = filepath.Join(b.dir, "sidecar-"+root), func() error { return nil }
	if way != "own_mirror" {
		bucket = benchBucket
		endpoint, reader.closeSidecar, err = b.openSidecar(upstream, objectstore.Path(root))
		if err != nil {
			return reader, err
		}
	}
	reader.open = slatenode.Args{"bucket": bucket, "root": root, "way": way, "dir": reader.dir}
	options := &slatenode.Options{Command: []string{program}, Endpoint: endpoint, Access: benchAccess, Secret: benchSecret, Limit: nodeLimit}
	reader.Worker, err = slatenode.Start(b.ctx, options)
	if err != nil {
		return reader, errors.Join(err, reader.closeSidecar())
	}
	if err := reader.do("open", reader.open); err != nil {
		return reader, errors.Join(err, reader.stop())
	}
	return reader, nil
}

// stop closes the database, ends the processes, and removes the directory.
func (s rustReader) stop() error {
	err := s.do("close", nil)
	s.Stop()
	return errors.Join(err, s.closeSidecar(), os.RemoveAll(s.dir))
}

// reopen opens the database anew, so that its store remembers nothing. A few gets bring the SSTs'
// indexes and filters back into the block cache.
func (s rustReader) reopen() error {
	gets := slatenode.Args{"rows": rustRows, "count": 60, "callers": 1}
	return cmp.Or(s.do("close", nil), s.do("open", s.open), s.do("get", gets))
}

func (s rustReader) do(op string, args slatenode.Args) error {
	_, err := s.Do(op, args)
	return err
}

// dropPages takes the copies of a directory out of the page cache.
func (b *bench) dropPages(dir string) error {
	files, err := filepath.Glob(filepath.Join(dir, "*.obj*"))
	if len(files) == 0 {
		return errors.Join(err, fmt.Errorf("%s has no copies", dir))
	}
	for _, file := range files {
		err = cmp.Or(err, b.program("dd", "if="+file, "iflag=nocache", "count=0").work())
	}
	return err
}

func (b *bench) rustReads(readers []rustReader) error {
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
		{"cold page cache: get, one caller", "get", 800, slatenode.Args{"callers": 1}, true, 0.95},
		{"cold page cache: get, 16 callers", "get", 800, slatenode.Args{"callers": 16}, true, 0},
		{"cold page cache: scan, defaults", "scan", 40_000, slatenode.Args{}, true, 0},
		{"cold page cache: scan, reading 1 MiB ahead", "scan", rustRows, slatenode.Args{"ahead": 1 << 20}, true, 0},
	} {
		c.args["rows"], c.args["count"] = rustRows, c.count
		steps := make([]step, len(readers))
		for i, reader := range readers {
			steps[i].work = func() error { return reader.do(c.op, c.args) }
			steps[i].before = func() error { return warmPages(reader.dir) } // a virtual machine may give idle pages back
			if c.cold {
				steps[i].before = func() error { return b.dropPages(reader.dir) }
			}
		}
		if err := b.summarize(c.what, c.bar, c.count, steps...); err != nil {
			return err
		}
	}
	return b.rustFirstGets(readers)
}

// rustFirstGets times gets of blocks that nobody has read before, as most are in a large database.
func (b *bench) rustFirstGets(readers []rustReader) error {
	const count = 250
	steps := make([]step, len(readers))
	for i, reader := range readers {
		steps[i].before = func() error { return cmp.Or(reader.reopen(), b.dropPages(reader.dir)) }
		steps[i].work = func() error { return reader.do("get", slatenode.Args{"rows": rustRows, "count": count, "callers": 1}) }
	}
	return b.summarize("cold page cache: first get after opening", 0.95, count, steps...)
}

func (b *bench) rustRanges(theirs rustReader) error {
	ours, err := b.openLocalObject("go", &mirror.KeepAll{WithoutWarming: true}, true)
	if err != nil {
		return err
	}
	defer ours.close()
	if err := theirs.do("store", slatenode.Args{"dir": filepath.Join(b.dir, "ranges"), "size": readObject}); err != nil {
		return err
	}
	b.figures.begin("µs for a ranged get", "our Go library, verified", "SlateDB's mirror")
	// Their allocator hands out the same memory again without clearing it, so ours reuses a buffer.
	read := b.get(ours)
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
