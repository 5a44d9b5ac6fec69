//go:build !linux

package watch

// marker is a stub: only Linux can watch a pipe.
type marker struct{ path string }

func newMarker() *marker { return nil }

func (m *marker) touch() error { return nil }

func (m *marker) close() {}
