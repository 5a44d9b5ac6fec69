package system

import (
	"context"
	"os/exec"
)

// Shell returns a command that runs a line as it is typed at the system's shell: sh, or cmd on Windows.
func Shell(ctx context.Context, line string) *exec.Cmd { return shell(ctx, line) }
