package system

import "strings"

// Resolve is filepath.EvalSymlinks. On Windows it also passes junctions and volumes that are
// mounted in a folder, at which that function stops.
func Resolve(path string) (string, error) { return resolve(path) }

// PlainPath returns a path of Windows without the prefix \\?\, which only lifts the limit on its length.
func PlainPath(path string) string {
	rest, long := strings.CutPrefix(path, `\\?\`)
	switch {
	case !Windows || !long:
		return path
	case len(rest) >= 4 && strings.EqualFold(rest[:4], `UNC\`):
		return `\\` + rest[4:]
	case len(rest) >= 2 && rest[1] == ':':
		return rest
	}
	return path // a volume without a letter has no other name
}
