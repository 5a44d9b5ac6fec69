//go:build race

package simtest_test

// raced reports whether the race detector is on. It slows everything down and randomizes
// goroutine order.
const raced = true
