//go:build !linux && !darwin

package container

import "io/fs"

// Without locks that belong to a descriptor, closing any descriptor of the file
// would drop them all, and another writer could ruin the file. So nothing opens.

func (l *locks) set(int64, bool) error { return ErrUnsupported }

func (l *locks) taken(int64) (bool, error) { return false, ErrUnsupported }

func (l *locks) free(int64, int64) error { return ErrUnsupported }

func (l *locks) anyIn(int64, int64) (int64, int64, bool, error) { return 0, 0, false, ErrUnsupported }

func (l *locks) find(int64, int64) (int64, bool) { return 0, false }

func (l *locks) release(int64) {}

func (l *locks) releaseAll() {}

func fileNumbers(fs.FileInfo) [2]uint64 { return [2]uint64{} }
