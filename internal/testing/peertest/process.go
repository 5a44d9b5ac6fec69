package peertest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os/exec"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// startTimeout bounds how long a server may take to answer.
const startTimeout = 60 * time.Second

// attempts bounds how often a server is started again because another process
// took its port between the choice of it and its use.
const attempts = 5

// Start runs a server until the test ends and returns its address once it takes
// connections. command returns its command line for the address to listen at.
func Start(t testing.TB, command func(host, port string) []string) (address string) {
	t.Helper()
	var err error
	for range attempts {
		if address, err = start(t, command); err == nil {
			return address
		}
	}
	t.Fatal(err)
	return ""
}

func start(t testing.TB, command func(host, port string) []string) (string, error) {
	t.Helper()
	address := Address(t)
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	var output bytes.Buffer
	line := command(host, port)
	process := exec.Command(line[0], line[1:]...)
	process.Dir = t.TempDir()
	process.Stdout, process.Stderr = &output, &output
	if err := process.Start(); err != nil {
		return "", err
	}
	running, ended := context.WithCancel(context.Background())
	go func() {
		defer ended()
		_ = process.Wait() // it is killed: the error says so
	}()
	stop := func() {
		_ = process.Process.Kill()
		<-running.Done()
	}
	ctx, cancel := context.WithTimeout(running, startTimeout)
	defer cancel()
	if err := kit.Poll(ctx, func() bool { return kit.Listens(ctx, address) }); err != nil {
		stop()
		return "", fmt.Errorf("%s ended or never answered: %w\n%s", line[0], err, &output)
	}
	t.Cleanup(stop)
	return address, nil
}
