package open

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/stardustdb/stardust/internal/base/system"
)

const passphraseCommandFlag = "--passphrase-command"

// passphraseFrom runs a line of the shell and returns the first line that it prints. Its
// messages go to problems. Errors do not repeat the command, which may hold a secret.
func passphraseFrom(ctx context.Context, command string, problems io.Writer) (passphrase, error) {
	cmd := system.Shell(ctx, command)
	out := new(secretBuffer)
	cmd.Stdout, cmd.Stderr = out, problems // standard input may be the data to store
	cmd.WaitDelay = time.Second            // an agent that it started may keep its output open
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return passphrase{}, ctx.Err()
	case out.full:
		return passphrase{}, fmt.Errorf("%s: %w", passphraseCommandFlag, errLongOutput)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return passphrase{}, fmt.Errorf("%s failed: %s", passphraseCommandFlag, err.Error())
	}
	return firstLine(passphraseCommandFlag, out.data)
}

var errLongOutput = errors.New("it prints too much to be a passphrase")

// secretBuffer takes up to longestSecret bytes.
type secretBuffer struct {
	data []byte
	full bool
}

func (b *secretBuffer) Write(p []byte) (int, error) {
	if b.full = len(b.data)+len(p) > longestSecret; b.full {
		return 0, errLongOutput
	}
	b.data = append(b.data, p...)
	return len(p), nil
}
