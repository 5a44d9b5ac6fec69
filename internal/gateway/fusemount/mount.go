//go:build linux

// Package fusemount mounts a file system on a directory by FUSE and unmounts
// it, for the gateways that show something as files.
package fusemount

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Mount is a directory that shows a file system.
type Mount struct {
	server *fuse.Server
	dir    string
}

// New mounts root on a directory. It returns once programs can use it.
//
// It returns an error when the directory can't be mounted on: it is missing or not a
// directory, it has files that the mount itself uses, /dev/fuse or the program fusermount3
// is missing, or the system refuses.
func New(dir string, uses []string, root fs.InodeEmbedder, options *fs.Options) (*Mount, error) {
	if err := syscall.Statfs(dir, new(syscall.Statfs_t)); errors.Is(err, syscall.ENOTCONN) {
		return nil, fmt.Errorf("mount %s: %w: the process of an earlier mount died; fusermount3 -u %[1]s frees the directory", dir, err)
	}
	if info, err := os.Stat(dir); err != nil {
		return nil, err
	} else if !info.IsDir() {
		return nil, &os.PathError{Op: "mount", Path: dir, Err: syscall.ENOTDIR}
	} else if i := slices.IndexFunc(uses, func(path string) bool { return isWithin(path, info) }); i >= 0 {
		// The process would wait for itself, and not even a kill would end it.
		return nil, fmt.Errorf("mount %s: it would hide %s, which the mount needs; choose another directory", dir, uses[i])
	}
	if err := checkDevice("/dev/fuse"); err != nil {
		return nil, err
	}
	if options.Logger == nil {
		options.Logger = log.New(io.Discard, "", 0)
	}
	server, err := fuse.NewServer(appendMarkingFS{fs.NewNodeFS(root, options)}, dir, &options.MountOptions)
	if err == nil {
		go server.Serve() // Mount.Wait waits for this goroutine
		err = server.WaitMount()
	}
	if err != nil {
		return nil, fmt.Errorf("mount %s: %w", dir, err)
	}
	return &Mount{server, dir}, nil
}

// checkDevice says what to do if the FUSE device is missing.
func checkDevice(path string) error {
	if _, err := os.Stat(path); err != nil {
		return fmt.Errorf("this system has no FUSE (load the module fuse, or give the container %s): %w", path, err)
	}
	return nil
}

// isWithin reports whether a path leads through a directory, as it is written or by its links.
func isWithin(path string, dir os.FileInfo) bool {
	written, _ := filepath.Abs(path)
	resolved, _ := filepath.EvalSymlinks(written) // empty if it does not exist yet
	for _, at := range []string{written, resolved} {
		for below := ""; at != below; below, at = at, filepath.Dir(at) {
			if info, err := os.Stat(at); err == nil && os.SameFile(info, dir) {
				return true
			}
		}
	}
	return false
}

// Append is the offset that nodes get for a write to the end of the file, wherever that is: the
// kernel's idea of its size may be out of date.
const Append = -1

// appendMarkingFS gives the writes of O_APPEND the offset Append. Only the request tells: a descriptor's flags can change,
// and its mapped pages are written in place whatever they are.
type appendMarkingFS struct{ fuse.RawFileSystem }

func (a appendMarkingFS) Writev(cancel <-chan struct{}, in *fuse.WriteIn, data [][]byte) (uint32, fuse.Status) {
	if in.Flags&syscall.O_APPEND != 0 && in.WriteFlags&fuse.WRITE_CACHE == 0 {
		in.Offset = 1<<64 + Append
	}
	return a.RawFileSystem.Writev(cancel, in, data)
}

// Wait returns when the directory is no longer mounted, be it by Unmount or by
// the system's umount, and no call is under way.
func (m *Mount) Wait() { m.server.Wait() }

// Unmount unmounts the file system. When programs have files open there, it
// detaches it, so that their calls fail from then on, and does not wait for
// them.
func (m *Mount) Unmount() error {
	refused := m.server.Unmount()
	if refused == nil {
		m.server.Wait()
		return nil
	}
	if err := unmountLazily(m.dir); err != nil {
		return errors.Join(refused, err)
	}
	return nil
}

// unmountLazily unmounts a directory that is in use. The kernel ends the mount when
// its last user is gone; waiting for that could take forever, and the end of
// the process ends it, too.
func unmountLazily(dir string) error {
	if err := syscall.Unmount(dir, syscall.MNT_DETACH|mntForce); err == nil {
		return nil
	}
	out, err := exec.Command("fusermount3", "-u", "-z", dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("fusermount3: %w: %s", err, out)
	}
	return nil
}

// mntForce ends requests that wait; the kernel's name is MNT_FORCE.
const mntForce = 1
