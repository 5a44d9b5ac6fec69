package need

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

func mount() (string, error) {
	return inTemp(func(dir string) error {
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"); err != nil {
			return err
		}
		return syscall.Unmount(dir, 0)
	})
}

// attributes asks for what versitygw keeps beside an object's bytes.
func attributes() (string, error) {
	return inTemp(func(dir string) error { return syscall.Setxattr(dir, "user.stardust", []byte("x"), 0) })
}

func fuse() (string, error) {
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return "", unfit(err)
	}
	_ = device.Close() // nothing was done with it
	path, err := program("fusermount3")()
	if err != nil || os.Geteuid() == 0 {
		return path, err
	}
	var helper syscall.Stat_t
	if err := syscall.Stat(path, &helper); err != nil || helper.Uid != 0 || helper.Mode&syscall.S_ISUID == 0 {
		return "", unfit(errors.Join(errors.New(path+" does not run as root"), err))
	}
	return path, nil
}

// davfs asks for davfs2 and for what it needs to mount.
func davfs() (string, error) {
	if _, err := fuse(); err != nil {
		return "", err
	}
	if _, err := mount(); err != nil {
		return "", unfit(err)
	}
	return present("mount.davfs")()
}

// exFAT asks for the programs that make and mount an image, and for a loop device.
func exFAT() (string, error) {
	if _, err := fuse(); err != nil {
		return "", err
	}
	if err := loopDevice(); err != nil {
		return "", unfit(err)
	}
	if _, err := present("mkfs.exfat")(); err != nil {
		return "", err
	}
	return present("mount.exfat-fuse")()
}

// fileSystem asks for what makes and mounts an image of a file system.
func fileSystem(kind string) func() (string, error) {
	return func() (string, error) {
		if err := loopDevice(); err != nil {
			return "", unfit(err)
		}
		known, _ := os.ReadFile("/proc/filesystems")
		if !strings.Contains(string(known), "\t"+kind+"\n") && exec.Command("modprobe", kind).Run() != nil {
			return "", unfit(errors.New("the kernel lacks " + kind))
		}
		return present("mkfs." + kind)()
	}
}

func memoryLimit() (string, error) {
	group, err := NewMemoryGroup(1 << 30)
	if err != nil {
		return "", unfit(err)
	}
	return "", os.Remove(group)
}

// NewMemoryGroup makes a control group whose processes may take so many bytes together, and returns its directory,
// which the caller removes. With version 1 of cgroups it lies beneath this process's group. With version 2 it lies
// beside that, since a group with processes can have no limited children.
func NewMemoryGroup(bytes int) (dir string, err error) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	_, own, isVersion1 := strings.Cut(string(groups), ":memory:")
	if !isVersion1 {
		_, own, _ = strings.Cut(string(groups), "0::")
	}
	own, _, _ = strings.Cut(own, "\n")
	parent, limit := "/sys/fs/cgroup"+filepath.Dir(own), "memory.max"
	if isVersion1 {
		parent, limit = "/sys/fs/cgroup/memory"+own, "memory.limit_in_bytes"
	}
	if dir, err = os.MkdirTemp(parent, "stardust-test-"); err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, limit), []byte(strconv.Itoa(bytes)), 0o600); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}

// loopDevice returns nil if this process can mount an image.
func loopDevice() error {
	if _, err := mount(); err != nil {
		return err
	}
	_, err := output("losetup", "--find")
	return err
}

// Apart returns what gives a new process its own namespaces of users, networks, mounts and processes.
func Apart() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
}

func namespaces() (string, error) {
	try := exec.Command("true")
	try.SysProcAttr = Apart()
	if err := try.Run(); err != nil {
		return "", unfit(err)
	}
	return "", nil
}
