//go:build !amd64 || purego

package digest

import "hash"

// Interleaves reports whether [WriteBoth] is faster than two Writes on this machine.
func Interleaves() bool { return false }

func interleave(_ hash.Hash, x []byte, _ hash.Hash, y []byte) (restX, restY []byte) { return x, y }

func isQuickerInLanes(int) bool { return false }
