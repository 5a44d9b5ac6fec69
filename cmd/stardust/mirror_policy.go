package main

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/slatedb"
)

// policyFlags say what a mirror keeps.
type policyFlags struct {
	name     string
	root     string
	rooted   bool // --root was given, be it empty
	segments []string
	prefix   string
	rules    []string
	limit    byteSize
}

func (p *policyFlags) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&p.name, "policy", "all", "what to keep: slatedb, all, rules or lru")
	flags.StringVar(&p.root, "root", "", "slatedb: the database's path as its program gives it, / for the store's top; warms at startup")
	flags.StringArrayVar(&p.segments, "segment", nil,
		"slatedb: keep only segments that begin with this text or these 0xHEX bytes, '' for the root segment; may be repeated")
	flags.StringVar(&p.prefix, "prefix", "", "all: keep only paths that begin with this")
	flags.StringArrayVar(&p.rules, "keep", nil, "rules: keep paths that match this glob, such as '**/*.sst'; may be repeated")
	flags.Var(&p.limit, "limit", "lru: keep up to this many bytes, such as 10GiB")
}

// check refuses flags of policies that were not chosen.
func (p *policyFlags) check(cmd *cobra.Command) error {
	of := map[string]string{"root": "slatedb", "segment": "slatedb", "prefix": "all", "keep": "rules", "limit": "lru", "compactions-poll": "slatedb"}
	for flag, policy := range of {
		if cmd.Flags().Changed(flag) && p.name != policy {
			return ui.Usagef("--%s belongs to --policy %s, not %s", flag, policy, p.name)
		}
	}
	p.rooted = cmd.Flags().Changed("root")
	// The paths of objects have no slash in front.
	p.prefix = fromTop(p.prefix)
	for i, glob := range p.rules {
		p.rules[i] = keyPattern(glob)
	}
	switch p.name {
	case "slatedb", "all":
	case "rules":
		if len(p.rules) == 0 {
			return ui.Usagef("--policy rules needs at least one --keep")
		}
	case "lru":
		if p.limit <= 0 {
			return ui.Usagef("--policy lru needs --limit")
		}
	default:
		return ui.Usagef("--policy %q: must be slatedb, all, rules or lru", p.name)
	}
	return nil
}

// fromTop removes the / or ./ that a path may begin with.
func fromTop(path string) string { return strings.TrimLeft(strings.TrimPrefix(path, "./"), "/") }

// keyPattern returns a glob as it matches keys. A folder stands for all that is in it.
func keyPattern(glob string) string {
	pattern := fromTop(glob)
	if pattern == "" || strings.HasSuffix(glob, "/") {
		return pattern + "**"
	}
	return pattern
}

// slateOptions returns what the flags say of the SlateDB.
func (p *policyFlags) slateOptions() (*slatedb.PolicyOptions, error) {
	options := &slatedb.PolicyOptions{PathTags: true}
	if p.root != "" || p.rooted {
		root, err := parseRoot(p.root)
		if err != nil {
			return nil, err
		}
		options.Root = &root
	}
	if len(p.segments) == 0 {
		return options, nil
	}
	starts := make([][]byte, len(p.segments))
	for i, text := range p.segments {
		starts[i] = []byte(text)
		digits, isHex := strings.CutPrefix(text, "0x")
		if !isHex {
			continue
		}
		start, err := hex.DecodeString(digits)
		if err != nil {
			return nil, ui.Usagef("--segment %q: 0x must be followed by pairs of hexadecimal digits", text)
		}
		starts[i] = start
	}
	options.SegmentPredicate = func(_ *slatedb.Manifest, segment []byte) bool {
		return slices.ContainsFunc(starts, func(start []byte) bool {
			return bytes.HasPrefix(segment, start) && (len(start) > 0 || len(segment) == 0)
		})
	}
	return options, nil
}

// build returns the policy that keeps what the flags say, unless that is a SlateDB.
func (p *policyFlags) build() (mirror.Policy, error) {
	switch p.name {
	case "rules":
		rules, err := p.buildRules()
		return rules, err
	case "lru":
		return mirror.NewLRU(int64(p.limit))
	}
	return &mirror.KeepAll{Prefix: p.prefix, WithoutWarming: true}, nil
}

// buildRules returns the policy that keeps what any --keep matches.
func (p *policyFlags) buildRules() (*mirror.Rules, error) {
	rules := make([]mirror.Rule, len(p.rules))
	for i, glob := range p.rules {
		rules[i] = mirror.Keep("")
		rules[i].Glob = glob
	}
	policy, err := mirror.NewRules(rules...)
	if err != nil {
		return nil, ui.Usage(err)
	}
	return policy, nil
}

// retentionOf returns what a long-running mirror keeps local by itself under a policy; nil for none.
func retentionOf(policy mirror.Policy) *mirror.Retention {
	if p, ok := policy.(interface{ Retention() *mirror.Retention }); ok {
		return p.Retention()
	}
	return nil
}
