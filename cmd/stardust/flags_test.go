package main

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// flagKind says how the flags of one kind read values.
type flagKind struct {
	usage     string            // matches the name and help of a flag that must be of this kind
	values    map[string]string // and how the flag shows them
	ambiguous []string
}

var flagKinds = map[string]flagKind{
	"size": {
		`many bytes|bytes per|byte offset|largest|memory|\d[KMG]i?B`,
		map[string]string{"2048": "2.0 KiB|2048", "1,5 kib": "1.5 KiB|1536", "1,048,576": "1.0 MiB|1048576", "1024KB": "1000 KiB|1024000"},
		[]string{"1,500", "1.500", "1,500MB"},
	},
	"duration": {
		`this long|how long|how often|newer than`,
		map[string]string{"5min": "5m0s", "7d": "168h0m0s", "48H": "48h0m0s", "1,5 hours": "1h30m0s", "-1s": "-1s"},
		[]string{"6M", "1,500s"},
	},
	"period": {
		`this duration`,
		map[string]string{"6min": "6m0s", "6mo": "4464h0m0s", "1y6m": "13224h0m0s", "48H": "48h0m0s"},
		[]string{"6m", "6M", "1,500d"},
	},
	"int": {
		`this many (files|levels|of|failures|hours|days|weeks|months|years)|maximum con|number of`,
		map[string]string{"010": "10", "-1": "-1", "1,000,000": "1000000"},
		[]string{"1,500"},
	},
	"revision": {
		`^(at|since) |this revision`,
		map[string]string{" 12": "12", "v1": "v1", "2 days ago": "2 days ago", "latest": ""},
		nil, // only a database tells a time from a tag
	},
}

// eachFlag calls fn with every flag of every command.
func eachFlag(cmd *cobra.Command, fn func(name string, f *pflag.Flag)) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { fn(cmd.Name()+" --"+f.Name, f) })
	for _, below := range cmd.Commands() {
		eachFlag(below, fn)
	}
}

// kindOf returns the key of a flag in flagKinds, if it has one.
func kindOf(f *pflag.Flag) string {
	return strings.TrimSuffix(strings.ToLower(f.Value.Type()), "64")
}

func TestAllFlagsOfAKindReadAlike(t *testing.T) {
	seen := make(map[string]bool)
	eachFlag(newRootCommand(cli.NewEnv()), func(name string, f *pflag.Flag) {
		kind := flagKinds[kindOf(f)]
		seen[kindOf(f)] = true
		for text, want := range kind.values {
			if err := f.Value.Set(text); err != nil || !regexp.MustCompile("^("+want+")$").MatchString(f.Value.String()) {
				t.Errorf("%s %q is %s, %v; want %s", name, text, f.Value, err, want)
			}
		}
		for _, text := range kind.ambiguous {
			if err := f.Value.Set(text); err == nil || !strings.Contains(err.Error(), "could mean") {
				t.Errorf("%s %q: %v, want both readings", name, text, err)
			}
		}
	})
	for kind := range flagKinds {
		if !seen[kind] {
			t.Errorf("no flag is a %s", kind)
		}
	}
}

// A flag whose help speaks of a size, a duration, a count or a revision has that type, and
// with it the reader.
func TestNoFlagBypassesItsReader(t *testing.T) {
	numbers := map[string]bool{"share --at": true, "patch --expect": true} // share has no database; patch compares
	eachFlag(newRootCommand(cli.NewEnv()), func(name string, f *pflag.Flag) {
		for kind, k := range flagKinds {
			if f.Value.Type() != "bool" && regexp.MustCompile(k.usage).MatchString(f.Name+" "+f.Usage) && kindOf(f) != kind && !numbers[name] {
				t.Errorf("%s is a %s, but its help is that of a %s", name, f.Value.Type(), kind)
			}
		}
	})
}

func TestNoFlagForAnAgeTakes6mInSilence(t *testing.T) {
	ages := 0
	eachFlag(newRootCommand(cli.NewEnv()), func(name string, f *pflag.Flag) {
		isTime := slices.Contains([]string{"duration", "period", "revision"}, kindOf(f))
		if !isTime || !regexp.MustCompile(`keep|expire|since|older|newer`).MatchString(f.Name) {
			return
		}
		ages++
		if f.Value.Set("6m") == nil && kindOf(f) != "revision" { // a revision may be a tag, so it is refused with the database open
			t.Errorf("%s takes 6m without a word", name)
		}
	})
	if ages < 7 {
		t.Errorf("only %d flags were looked at", ages)
	}
}

func TestADoubtfulValueIsNotReadInSilence(t *testing.T) {
	for line, want := range map[string]string{
		"gc ./none --keep 6m":            "could mean minutes (write 6min) or months (write 6mo)",
		"gc ./none --keep-tombstones 6m": "could mean minutes",
		"ls none --at 2026":              "--at 2026 is read as a revision, not as a year (write 2026-12-31)",
		"gc ./none --keep 1h30m":         "",
		"ls none --at 1200":              "",
		"ls none --lock-timeout 5m":      "",
		"ls none --at 2026-12-26 -q":     "",
	} {
		var said strings.Builder
		e := cli.NewEnv()
		e.Err, e.Now = &said, func() time.Time { return time.Date(2026, 12, 26, 0, 0, 0, 0, time.UTC) }
		run(context.Background(), e, strings.Fields(line))
		if !strings.Contains(said.String(), want) || want == "" && (strings.Contains(said.String(), "is read as") || strings.Contains(said.String(), "could mean")) {
			t.Errorf("%s: %q, want %q", line, &said, want)
		}
	}
}
