//go:build linux

package fusemount

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAMissingDeviceIsExplained(t *testing.T) {
	device := filepath.Join(t.TempDir(), "fuse")
	err := checkDevice(device)
	if !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "load the module fuse, or give the container "+device) {
		t.Errorf("got %v", err)
	}
}
