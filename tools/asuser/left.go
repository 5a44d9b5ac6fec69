package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// leftVariable names a directory that a short run and a later full run of the same source share. It has a file for
// each package that passed the short run. The file has a pattern for the tests that are left to the full run.
const leftVariable = "STARDUST_LEFT"

// runWhatIsLeft calls run with a test binary and its flags. In a short run it notes the tests that are left, and it
// limits a full run to those.
func runWhatIsLeft(args []string, run func([]string) error) error {
	dir := os.Getenv(leftVariable)
	if dir == "" {
		return run(args)
	}
	packageDir, err := os.Getwd()
	if err != nil {
		return err
	}
	file := filepath.Join(dir, fmt.Sprintf("%x", sha256.Sum256([]byte(packageDir))))
	if slices.Contains(args, "-test.short=true") {
		return runShort(args, run, file)
	}
	pattern, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return run(args)
	}
	if err != nil {
		return err
	}
	return run(append(args, "-test.run="+string(pattern)))
}

// runShort calls run, and then writes a pattern for the tests that were shortened or skipped.
func runShort(args []string, run func([]string) error, file string) error {
	list := file + ".shortened"
	if err := errors.Join(os.WriteFile(list, nil, 0o600), os.Setenv(need.ShortenedVariable, list)); err != nil {
		return err
	}
	if err := run(args); err != nil {
		return err
	}
	names, err := os.ReadFile(list)
	if err != nil {
		return err
	}
	patterns := []string{patternOf(names)}
	for _, arg := range args {
		skipped, ok := strings.CutPrefix(arg, "-test.skip=")
		if ok {
			patterns = append(patterns, skipped)
		}
	}
	return os.WriteFile(file, []byte(strings.Join(patterns, "|")), 0o600)
}

// patternOf returns a pattern for exactly the tests that a list names, a line each.
func patternOf(list []byte) string {
	names := slices.Compact(slices.Sorted(strings.FieldsSeq(string(list))))
	return "^(" + strings.Join(names, "|") + ")$"
}
