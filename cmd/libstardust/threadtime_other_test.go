//go:build !unix

package main_test

import (
	"testing"
	"time"
)

func threadTime(t *testing.T) time.Duration {
	t.Helper()
	t.Skip("this system has no fine clock for a thread")
	return 0
}
