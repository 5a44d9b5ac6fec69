//go:build !windows

package need

// UnderWine reports whether this program for Windows runs under Wine.
func UnderWine() bool { return false }
