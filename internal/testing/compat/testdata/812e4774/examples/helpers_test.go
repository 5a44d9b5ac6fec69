package stardust_test

import "github.com/stardustdb/stardust"

// withObjects is the one helper that the examples share with the release's tests.
func withObjects() *stardust.Options {
	return &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
}
