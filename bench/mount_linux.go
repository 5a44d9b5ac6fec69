package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/mount"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func mountCases() []benchCase {
	return []benchCase{
		{"mount-read", mountRead},
		{"mount-tree", mountTree},
		{"mount-requests", mountRequests},
	}
}

// mountRead compares cat of a large file on the mount with cat on a FUSE file system that does
// nothing else, and shows the library's verified read beside them. Each step opens the database
// again, so that every chunk is hashed.
func mountRead(b *bench) error {
	path, plain := filepath.Join(b.dir, "mount-read.stardust"), filepath.Join(b.dir, "mount-read.plain")
	data := noise.Bytes(5, int(b.size))
	if err := os.WriteFile(plain, data, 0o600); err != nil {
		return err
	}
	defer os.Remove(plain)
	db, err := openDB(path)
	if err != nil {
		return err
	}
	record, err := db.Tree().Put("big", bytes.NewReader(data), nil)
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	var dir string
	var unmount func()
	mounted := func(work func() error) step {
		return step{
			before: func() (err error) {
				if db, err = openDB(path); err == nil {
					dir, unmount, err = b.mount(db, nil)
				}
				return err
			},
			work:  work,
			after: func() error { unmount(); return db.Close() },
		}
	}
	cat := func(file string) error { return b.command("cat", file).Run() }
	direct := func(file string) error { return b.command("dd", "if="+file, "iflag=direct", "bs=4M").Run() }
	took, err := turns(b.ctx, b.rounds,
		mounted(func() error { return drain(db, record.Digest) }), step{work: func() error { return cat(plain) }},
		mounted(func() error { return cat(filepath.Join(dir, "big")) }), b.inMemory(data, cat),
		mounted(func() error { return direct(filepath.Join(dir, "big")) }), b.inMemory(data, direct))
	if err != nil {
		return err
	}
	library, cached := took[0], took[1]
	for i, how := range []string{"cat", "dd with O_DIRECT and reads of 4 MiB"} {
		ours, alone := took[2+2*i], took[3+2*i]
		b.add(row{
			what: how + " on the mount, verified, rate of FUSE alone serving the file from memory", ratio: median(ratios(alone.wall, ours.wall)),
			details: fmt.Sprintf("%.0f and %.0f MB/s; the library's verified read %.0f, cat of a cached file %.0f",
				ours.rate(b.size), alone.rate(b.size), library.rate(b.size), cached.rate(b.size)),
		})
	}
	return nil
}

// inMemory is a step on a FUSE file system that reads and verifies nothing: it has one file, in
// memory.
func (b *bench) inMemory(data []byte, read func(file string) error) step {
	var dir string
	var server *fuse.Server
	return step{
		before: func() (err error) {
			if dir, err = os.MkdirTemp(b.dir, "mnt-"); err != nil {
				return err
			}
			root := new(fs.Inode)
			server, err = fs.Mount(dir, root, &fs.Options{
				MaxWrite: 1 << 20, MaxReadAhead: 1 << 20, DisableSplice: true,
				AttrTimeout: new(time.Second),
				OnAdd: func(ctx context.Context) {
					root.AddChild("file", root.NewPersistentInode(ctx, &fs.MemRegularFile{Data: data}, fs.StableAttr{}), false)
				},
			})
			return err
		},
		work:  func() error { return read(filepath.Join(dir, "file")) },
		after: func() error { return server.Unmount() },
	}
}

// mount mounts a database on a new directory until unmount is called.
func (b *bench) mount(db *stardust.DB, options *mount.Options) (dir string, unmount func(), err error) {
	if dir, err = os.MkdirTemp(b.dir, "mnt-"); err != nil {
		return "", nil, err
	}
	m, err := mount.New(db, dir, options)
	if err != nil {
		return "", nil, err
	}
	return dir, func() {
		if err := m.Unmount(); err != nil {
			fmt.Fprintln(os.Stderr, "unmount:", err)
		}
	}, nil
}

// script runs a script of the shell and returns what it prints.
func (b *bench) script(dir, script string) (string, error) {
	cmd := b.command("sh", "-euc", script)
	cmd.Dir = dir
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", script, err, complaints.String())
	}
	return string(out), nil
}
