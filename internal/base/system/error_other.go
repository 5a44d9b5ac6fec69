//go:build !windows

package system

func equivalents(error) []error { return nil }

func hasNoFilter(error) bool { return false }
