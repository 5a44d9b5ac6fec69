package system

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"
)

// CheckName says why this system would refuse one name of a path, alter it, or take it for
// something else. Only Windows has such names.
func CheckName(name string) error {
	if !Windows {
		return nil
	}
	i := strings.IndexFunc(name, func(r rune) bool { return r < ' ' || strings.ContainsRune(`<>:"/\|?*`, r) })
	switch {
	case i >= 0:
		return fmt.Errorf("a name on Windows cannot contain %q", name[i])
	case strings.HasSuffix(name, "."), strings.HasSuffix(name, " "):
		return errors.New("a name on Windows cannot end in a dot or a space")
	case !utf8.ValidString(name):
		return errors.New("a name on Windows must be Unicode")
	case isDevice(name):
		return errors.New("that name is a device on Windows")
	}
	return nil
}

// isDevice reports whether some version of Windows reserves a name. An extension makes no difference.
func isDevice(name string) bool {
	stem, _, _ := strings.Cut(strings.ToUpper(name), ".")
	stem = strings.TrimRight(stem, " ")
	if strings.HasPrefix(stem, "COM") || strings.HasPrefix(stem, "LPT") {
		number := stem[len("COM"):]
		return utf8.RuneCountInString(number) == 1 && strings.Contains("123456789¹²³", number)
	}
	return slices.Contains([]string{"CON", "PRN", "AUX", "NUL", "CONIN$", "CONOUT$"}, stem)
}

// CheckSpelling says why a slash-separated path below dir leads to a file or through a directory of
// another name: one that differs in case, or whose short name it is. Only Windows is asked. The
// path's names must have passed [CheckName].
func CheckSpelling(dir, path string) error {
	if !Windows {
		return nil
	}
	for name := range strings.SplitSeq(path, "/") {
		dir = filepath.Join(dir, name)
		stored, found := storedName(dir)
		if !found {
			break
		}
		if stored != name {
			return fmt.Errorf("this disk takes %q for %q, which exists", name, stored)
		}
	}
	return nil
}
