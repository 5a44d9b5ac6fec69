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
	"github.com/stardustdb/stardust/gateway/mount"
	"github.com/stardustdb/stardust/internal/noise"
)

func mountCases() []benchCase {
	return []benchCase{
		{"mount-read", mountRead},
		{"mount-tree", mountTree},
		{"mount-mirror", mountMirror},
	}
}

// mountRead compares cat of a large file on the mount with the library's verified read of it.
// Each step opens the database again, so that every chunk is hashed.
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
	took, err := turns(b.ctx, b.rounds,
		mounted(func() error { return drain(db, record.Digest) }),
		mounted(func() error { return cat(filepath.Join(dir, "big")) }),
		step{work: func() error { return cat(plain) }},
		mounted(func() error { return b.command("dd", "if="+filepath.Join(dir, "big"), "iflag=direct", "bs=4M").Run() }),
		b.inMemory(data, cat))
	if err != nil {
		return err
	}
	rate := func(s series) float64 { return float64(b.size) / 1e6 / median(s.wall) }
	b.add(row{
		what: "sequential read of the mount, rate of the library's verified read", ratio: median(ratios(took[0].wall, took[1].wall)), bar: 0.7,
		details: fmt.Sprintf("%.0f and %.0f MB/s; a cached file %.0f", rate(took[1]), rate(took[0]), rate(took[2])),
	})
	b.add(row{what: "the same with O_DIRECT, 4 MiB a read", ratio: median(ratios(took[0].wall, took[3].wall)), details: fmt.Sprintf("%.0f MB/s", rate(took[3]))})
	b.add(row{what: "FUSE alone: cat of a file that its server has in memory", ratio: median(ratios(took[0].wall, took[4].wall)), details: fmt.Sprintf("%.0f MB/s", rate(took[4]))})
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
				MountOptions: fuse.MountOptions{MaxWrite: 1 << 20, MaxReadAhead: 1 << 20},
				AttrTimeout:  new(time.Second),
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
