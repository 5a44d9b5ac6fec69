package ignore

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/stardustdb/stardust/internal/base/parse"
)

// Lines returns the lines of a file of patterns, in any encoding that [parse.Text] knows and
// with any line ends. It refuses a file with a NUL byte in a pattern, which is no text.
func Lines(data []byte) ([]string, error) {
	// A carriage return that ends a class is no line end: macOS has files that Icon[\r] matches.
	text := regexp.MustCompile(`\r+\n|\r\]?`).ReplaceAllStringFunc(string(parse.Text(data)), func(end string) string {
		if end == "\r]" {
			return end
		}
		return "\n"
	})
	lines := strings.Split(text, "\n")
	for i := range lines {
		line := strings.TrimLeft(lines[i], parse.ByteOrderMark) // concatenated files have one on later lines too
		if !strings.HasPrefix(line, "#") && strings.ContainsRune(line, 0) {
			return nil, fmt.Errorf("line %d is not text in UTF-8, or in UTF-16 with a byte order mark; save the file as UTF-8", i+1)
		}
		lines[i] = line
	}
	return lines, nil
}
