package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"syscall"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// userID is the user and group that tests run as.
const userID = 1000

func run(args []string) error {
	if os.Geteuid() != 0 {
		return command(args).Run()
	}
	if err := asUser(exec.Command("true")).Run(); err != nil {
		fmt.Fprintln(os.Stderr, "asuser: running as root alone, since there is no user namespace:", err)
		return command(args).Run()
	}
	list, err := os.CreateTemp("", "stardust-for-root-")
	if err != nil {
		return err
	}
	defer os.Remove(list.Name())
	defer list.Close()
	first := asUser(command(args))
	first.Env = append(os.Environ(), need.ForRootVariable+"="+list.Name())
	failed := first.Run()
	text, err := os.ReadFile(list.Name())
	if err != nil || len(text) == 0 {
		return errors.Join(failed, err)
	}
	return errors.Join(failed, command(append(args, "-test.run="+patternOf(text))).Run())
}

// asUser makes a command run in a user namespace where root and userID have changed places.
// It has no capabilities, so permissions bind it; and it owns what root owns, so it needs no
// checkout, modules and build cache of its own.
func asUser(cmd *exec.Cmd) *exec.Cmd {
	ids := []syscall.SysProcIDMap{
		{ContainerID: userID, HostID: 0, Size: 1},
		{ContainerID: 0, HostID: userID, Size: 1},
		{ContainerID: 1, HostID: 1, Size: userID - 1},
		{ContainerID: userID + 1, HostID: userID + 1, Size: math.MaxUint16 - userID},
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true,
		Credential: &syscall.Credential{Uid: userID, Gid: userID},
	}
	return cmd
}
