//go:build !linux

package main

// mounted does nothing where there is no mount.
func (w *world) mounted(func(dir string)) {}
