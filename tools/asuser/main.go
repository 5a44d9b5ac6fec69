// Command asuser runs a test binary as an ordinary user, for "go test -exec". Root is bound
// by no permission, so it would miss what fails for everybody else.
//
// Tests that lack something as that user, or that call need.AlsoAsRoot, then run as root.
// For a caller who is not root it only runs the binary.
//
// With STARDUST_LEFT, a full run leaves out the tests that a short run has passed whole.
package main

import (
	"fmt"
	"os"
	"os/exec"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: asuser TEST-BINARY [FLAG...]")
		os.Exit(2)
	}
	if err := runWhatIsLeft(os.Args[1:], run); err != nil {
		fmt.Fprintln(os.Stderr, "asuser:", err)
		os.Exit(1)
	}
}

func command(args []string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	return cmd
}
