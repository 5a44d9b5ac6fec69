package ui

import (
	"fmt"
	"strconv"

	"github.com/dustin/go-humanize"
)

// Size returns a size for a sentence, such as "1.2 MiB".
func Size(n int64) string {
	if n < 0 {
		return strconv.FormatInt(n, 10) + " B"
	}
	return humanize.IBytes(uint64(n))
}

// Plural returns "1 file" or "2 files".
func Plural(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// Files returns "1 file" or "2 files".
func Files(n int64) string { return Plural(n, "file", "files") }

// Directories returns "1 directory" or "2 directories".
func Directories(n int64) string { return Plural(n, "directory", "directories") }
