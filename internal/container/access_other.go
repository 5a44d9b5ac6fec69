//go:build !unix

package container

import "os"

func writableDir(dir string) bool {
	info, err := os.Stat(dir)
	return err == nil && info.IsDir()
}

func writableFile(string) bool { return true }

func isReadOnlyMedium(error) bool { return false }

func isNoSpace(error) bool { return false }
