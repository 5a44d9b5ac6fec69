package system

import (
	"context"
	"os/exec"
	"syscall"
)

// shell writes the command line itself, since cmd does not understand how os/exec escapes quotes.
// With /S, cmd takes off the outer quotes and leaves all others.
func shell(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "cmd")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /S /C "` + line + `"`}
	return cmd
}
