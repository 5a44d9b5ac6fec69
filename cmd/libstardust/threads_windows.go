//go:build cgo

package main

import "golang.org/x/sys/windows"

// thisThread identifies the calling thread.
func thisThread() uintptr { return uintptr(windows.GetCurrentThreadId()) }
