package main

import (
	"bufio"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

// patterns are the gitignore patterns of the command line, in its order.
type patterns []string

func (p *patterns) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(patternFlag{p, p.exclude, "pattern"}, "exclude", "exclude paths that match this gitignore pattern; may be repeated")
	flags.Var(patternFlag{p, p.include, "pattern"}, "include", "re-include paths that match this pattern; may be repeated")
	flags.Var(patternFlag{p, p.read, "file"}, "exclude-from", "read exclude patterns from this file; may be repeated")
}

func (p *patterns) exclude(pattern string) error {
	if strings.HasPrefix(pattern, "#") {
		pattern = `\` + pattern // only a file has comments
	}
	*p = append(*p, pattern)
	return nil
}

func (p *patterns) include(pattern string) error {
	*p = append(*p, "!"+strings.TrimPrefix(pattern, "!"))
	return nil
}

func (p *patterns) read(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // only read from
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		*p = append(*p, strings.TrimPrefix(lines.Text(), "\ufeff")) // some editors begin a file with it
	}
	return lines.Err()
}

// patternFlag is one of several flags that add to the same patterns, so that
// their order counts. It is a pflag.Value.
type patternFlag struct {
	patterns *patterns
	add      func(string) error
	kind     string
}

func (f patternFlag) Set(text string) error { return f.add(text) }
func (f patternFlag) Type() string          { return f.kind }
func (f patternFlag) String() string        { return "" }
