package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust/gateway/storemount"
	"github.com/stardustdb/stardust/internal/noise"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	memstore "github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/throttle"
)

// mountMirror compares a bucket whose every call takes 20 ms, mounted as it is,
// with the same mounted through mirrors of several policies, each of them empty at
// first and then read again.
func mountMirror(b *bench) error {
	remote, err := b.distantBucket()
	if err != nil {
		return err
	}
	for _, c := range []struct{ what, script string }{
		{"tar of 50 files of 16 KiB in 5 directories", "tar cf - tree | cat >/dev/null"},
		{"cat of 64 MiB", "cat large >/dev/null"},
		{"find", "find . -type f -size +1 | wc -l"},
	} {
		steps := []step{{work: func() error { return b.overMount(remote, c.script) }}}
		for _, p := range mountPolicies() {
			m := &emptyMirror{b: b, remote: remote, policy: p.policy}
			steps = append(steps,
				step{before: m.open, work: func() error { return b.overMount(m.mirror, c.script) }, after: m.close},
				step{before: func() error { return m.openRead(c.script) }, work: func() error { return b.overMount(m.mirror, c.script) }, after: m.close})
		}
		took, err := turns(b.ctx, b.rounds, steps...)
		if err != nil {
			return err
		}
		direct := took[0].wall
		for i, p := range mountPolicies() {
			first, again := took[1+2*i].wall, took[2+2*i].wall
			b.add(row{
				what: "a bucket at 20 ms mounted through a mirror, " + p.name + ": " + c.what + " again, time of the bucket itself", ratio: median(ratios(again, direct)),
				details: fmt.Sprintf("%.2f s and %.2f s; the first time %.2f s", median(again), median(direct), median(first)),
			})
		}
	}
	return nil
}

type mountPolicy struct {
	name   string
	policy func() (mirror.Policy, error)
}

func mountPolicies() []mountPolicy {
	return []mountPolicy{
		{"all", func() (mirror.Policy, error) { return &mirror.KeepAll{WithoutWarming: true}, nil }},
		{"nothing kept", func() (mirror.Policy, error) { return mirror.NewRules() }},
		{"LRU of 32 MiB", func() (mirror.Policy, error) { return mirror.NewLRU(32 << 20) }},
	}
}

// distantBucket returns a store with a tree of small files and a large one.
func (b *bench) distantBucket() (objectstore.Store, error) {
	const files, size, large = 50, 16 << 10, 64 << 20
	inner := memstore.New(nil)
	for i := range files {
		path := objectstore.Path(fmt.Sprintf("tree/%02d/file-%03d", i%5, i))
		if _, err := inner.Put(b.ctx, path, objectstore.Bytes(noise.Bytes(uint64(i), size)), nil); err != nil {
			return nil, err
		}
	}
	if _, err := inner.Put(b.ctx, "large", objectstore.Bytes(noise.Bytes(1, large)), nil); err != nil {
		return nil, err
	}
	return throttle.New(inner, &throttle.Options{Latency: 20 * time.Millisecond}), nil
}

// overMount mounts a store, runs a script in it, and unmounts it.
func (b *bench) overMount(store objectstore.Store, script string) error {
	dir, err := os.MkdirTemp(b.dir, "mnt-")
	if err != nil {
		return err
	}
	m, err := storemount.New(store, dir, nil)
	if err != nil {
		return err
	}
	_, err = b.script(dir, script)
	return errors.Join(err, m.Unmount())
}

// emptyMirror makes a new mirror for each step.
type emptyMirror struct {
	b      *bench
	remote objectstore.Store
	policy func() (mirror.Policy, error)

	dir    string
	mirror *mirror.Mirror
}

func (m *emptyMirror) open() error {
	policy, err := m.policy()
	if err != nil {
		return err
	}
	if m.dir, err = os.MkdirTemp(m.b.dir, "mirror-"); err != nil {
		return err
	}
	m.mirror, err = mirror.Open(m.b.ctx, filepath.Join(m.dir, "mirror"), m.remote, policy, &mirror.Options{WithoutRemoteScan: true, Verify: true})
	return err
}

// openRead makes a mirror over which the script ran.
func (m *emptyMirror) openRead(script string) error {
	if err := m.open(); err != nil {
		return err
	}
	return m.b.overMount(m.mirror, script)
}

func (m *emptyMirror) close() error { return errors.Join(m.mirror.Close(), os.RemoveAll(m.dir)) }
