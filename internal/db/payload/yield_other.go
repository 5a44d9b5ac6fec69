//go:build !linux

package payload

func yieldThread() {}
