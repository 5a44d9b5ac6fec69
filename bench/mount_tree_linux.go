package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/mount"
)

// mounter is a program that mounts what it stored.
type mounter struct {
	peer
	mount func(repository, dir string) []string
	// below is where the tree is beneath the mount.
	below  func(source string) string
	stored *repository // once there is one
}

func mounters() []mounter {
	return []mounter{
		{
			peer:  restic,
			mount: func(r, dir string) []string { return []string{"-q", "-r", r, "mount", dir} },
			below: func(source string) string { return "snapshots/latest" + source },
		},
		{
			peer:  borg,
			mount: func(r, dir string) []string { return []string{"mount", "-f", r + "::a", dir} },
			below: func(source string) string { return strings.TrimPrefix(source, "/") },
		},
	}
}

// The work of these cases, in the tree.
const (
	findTree = "find . -type f -printf '%s %m %T@ %p\\n' | wc -l"
	tarTree  = "tar cf - . | cat >/dev/null"
)

// mountTree compares find and tar of a source tree on the mount with those
// on the mounts of peers. Each step opens and mounts anew, so that no cache helps, and
// only the work counts. Our database is encrypted, as restic's repository is.
func mountTree(b *bench) error {
	source, err := b.sourceTree()
	if err != nil {
		return err
	}
	ours, err := b.store(restic.stardustPeer(), source)
	if err != nil {
		return err
	}
	var peers []mounter
	for _, m := range mounters() {
		if !b.installed(m.peer) {
			continue
		}
		if m.stored, err = b.store(m.peer, source); err != nil {
			return err
		}
		peers = append(peers, m)
	}
	for _, script := range []string{findTree, tarTree} {
		what, _, _ := strings.Cut(script, " ")
		steps := []step{b.ourTree(ours.path, script)}
		for _, p := range peers {
			steps = append(steps, b.theirTree(&p, source, script))
		}
		steps = append(steps, step{work: func() error { _, err := b.script(source, script); return err }})
		took, err := turns(b.ctx, b.rounds, steps...)
		if err != nil {
			return err
		}
		for i, p := range peers {
			theirs, terms := took[i+1].wall, p.terms()
			if !p.encrypted {
				terms = "only ours encrypted"
			}
			b.add(row{
				what:  fmt.Sprintf("%s of %s on the mount, %s, time on %s's", what, b.treeName(), terms, p.name),
				ratio: median(ratios(took[0].wall, theirs)), bar: 1, atMost: true,
				details: fmt.Sprintf("%.2f s and %.2f s; on disk %.2f s", median(took[0].wall), median(theirs), median(took[len(took)-1].wall)),
			})
		}
	}
	return nil
}

func (b *bench) ourTree(path, script string) step {
	var db *stardust.DB
	var dir string
	var unmount func()
	return step{
		before: func() (err error) {
			if db, err = stardust.Open(path, encryptedOptions()); err == nil {
				dir, unmount, err = b.mount(db, &mount.Options{ReadOnly: true})
			}
			return err
		},
		work:  func() error { _, err := b.script(dir, script); return err },
		after: func() error { unmount(); return db.Close() },
	}
}

// theirTree is a step on a peer's mount.
func (b *bench) theirTree(m *mounter, source, script string) step {
	var dir string
	var cmd *exec.Cmd
	return step{
		before: func() (err error) {
			if dir, err = os.MkdirTemp(b.dir, "mnt-"); err != nil {
				return err
			}
			cmd = m.stored.command(m.mount(m.stored.path, dir))
			if err := cmd.Start(); err != nil {
				return err
			}
			if err = b.waitFor(filepath.Join(dir, m.below(source))); err != nil {
				_ = cmd.Process.Kill() // it may have ended
				_ = cmd.Wait()
				return fmt.Errorf("%s mount: %w", m.name, err)
			}
			return nil
		},
		work: func() error { _, err := b.script(filepath.Join(dir, m.below(source)), script); return err },
		after: func() error {
			out, err := exec.CommandContext(context.WithoutCancel(b.ctx), "fusermount3", "-u", dir).CombinedOutput()
			if err != nil {
				return fmt.Errorf("fusermount3: %w: %s", err, out)
			}
			_ = cmd.Wait() // however it ends
			return nil
		},
	}
}

// waitFor waits until there is a directory.
func (b *bench) waitFor(dir string) error {
	for range 300 {
		if _, err := os.Stat(dir); err == nil {
			return nil
		}
		select {
		case <-b.ctx.Done():
			return b.ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	return errors.New(dir + " is not there")
}

// encryptedOptions open a database that is encrypted with a passphrase, as restic's repository is.
func encryptedOptions() *stardust.Options {
	return &stardust.Options{
		Plugins:    stardust.Plugins{Objects: &stardust.ObjectsPlugin{}},
		Encryption: &stardust.Encryption{Passphrase: passphrase},
	}
}
