//go:build !linux

package main_test

import "testing"

func (*library) testSignalHandlers(t *testing.T) {
	t.Skip("only Linux signals another process's threads")
}
