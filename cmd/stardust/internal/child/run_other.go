//go:build !unix

package child

import "context"

// run passes no signal on: the console sends Ctrl-C to the program too. Nothing can ask it to stop, so it is killed.
func (p *Program) run(ctx context.Context) (int, error) {
	if err := p.cmd.Start(); err != nil {
		return 0, err
	}
	disarm := context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() }) // the program may have ended
	defer disarm()
	err := p.cmd.Wait()
	if p.cmd.ProcessState == nil {
		return 0, err
	}
	return p.cmd.ProcessState.ExitCode(), nil
}
