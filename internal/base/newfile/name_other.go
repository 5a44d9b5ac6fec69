//go:build !linux && !windows

package newfile

func name(from, to string) error { return link(from, to) }
