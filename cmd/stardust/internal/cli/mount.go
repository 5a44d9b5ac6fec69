package cli

import (
	"context"
	"net/url"
	"path/filepath"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

// UntilUnmounted waits until a mount is unmounted. If ctx ends first, it calls unmount itself.
func UntilUnmounted(ctx context.Context, wait, unmount func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- wait() }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return unmount()
	}
}

// LocalPaths returns the paths of those stores that are directories of this machine.
func LocalPaths(stores ...string) (paths []string) {
	for _, store := range stores {
		if store == "" {
			continue
		}
		text, _ := open.Remote{Text: store}.Absolute() // opening the store has reported any error
		if filepath.IsAbs(text) {
			paths = append(paths, text)
		} else if u, err := url.Parse(text); err == nil && u.Scheme == "file" {
			paths = append(paths, u.Path)
		}
	}
	return paths
}
