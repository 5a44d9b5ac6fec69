package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer"
)

// preserve selects which further attributes of files are kept or restored. It
// is a pflag.Value.
type preserve struct {
	stardust.Preserve
	given bool // by the flag, and not by default
}

// preserveKinds returns the words of the flag.
func preserveKinds() []string {
	return []string{"owner", "xattrs", "hardlinks", "privileges", "all", "none"}
}

// preserveFlag adds the flag; verb is what the command does with the rest.
func preserveFlag(cmd *cobra.Command, p *preserve, verb string) {
	cmd.Flags().Var(p, "preserve", verb+" extra metadata (comma-separated): owner, xattrs, hardlinks, privileges, all, none")
	_ = cmd.RegisterFlagCompletionFunc("preserve", completePreserve) // the flag exists
}

func completePreserve(_ *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	before := typed[:strings.LastIndexByte(typed, ',')+1]
	var found []cobra.Completion
	for _, kind := range preserveKinds() {
		found = append(found, before+kind)
	}
	return found, cobra.ShellCompDirectiveNoFileComp
}

// Set takes a list of words.
func (p *preserve) Set(text string) error {
	var set stardust.Preserve
	for word := range strings.SplitSeq(text, ",") {
		switch strings.TrimSpace(word) {
		case "owner":
			set.Owner = true
		case "xattrs":
			set.Xattrs = true
		case "hardlinks":
			set.HardLinks = true
		case "privileges":
			set.Privileges = true
		case "all":
			set = stardust.PreserveAll()
		case "none":
			set = stardust.Preserve{}
		default:
			return fmt.Errorf("%q is not one of %s", word, strings.Join(preserveKinds(), ", "))
		}
	}
	*p = preserve{Preserve: set, given: true}
	return nil
}

// Type is what the flag takes.
func (p *preserve) Type() string { return "list" }

// String returns the flag's value.
func (p *preserve) String() string {
	if p.Preserve == stardust.PreserveAll() {
		return "all"
	}
	var words []string
	for i, on := range []bool{p.Owner, p.Xattrs, p.HardLinks, p.Privileges} {
		if on {
			words = append(words, preserveKinds()[i])
		}
	}
	return strings.Join(words, ",")
}

// filtered returns those of a file's attributes that are to be restored, and what the others are.
func (p *preserve) filtered(known *stardust.FileAttributes) (*attributes.File, stardust.Omitted) {
	kept := attributes.File{MTime: known.ModTime, Owner: (*attributes.Owner)(known.Owner), Xattrs: known.Xattrs, Sparse: known.Sparse}
	if known.Symlink {
		kept.Type = attributes.Symlink
	}
	if known.HasMode {
		kept.SetMode(known.Mode)
	}
	omitted := transfer.Preserve(p.Preserve).Omits(&kept)
	transfer.Preserve(p.Preserve).Filter(&kept)
	return &kept, stardust.Omitted(omitted)
}

// noticeOmitted says which recorded metadata was not restored, and what restores it. Again are the
// further flags that it takes now that the files exist.
func (p *preserve) noticeOmitted(e *env, omitted stardust.Omitted, again string) {
	var lost []string
	needed := *p
	for _, kind := range []struct {
		count int64
		what  string
		words []*bool
	}{
		{omitted.Owners, "owners", []*bool{&needed.Owner}},
		{omitted.Xattrs, "extended attributes", []*bool{&needed.Xattrs}},
		{omitted.HardLinks, "hard links", []*bool{&needed.HardLinks}},
		{omitted.Privileges, "setuid bits, access lists or capabilities", []*bool{&needed.Owner, &needed.Xattrs, &needed.Privileges}},
	} {
		if kind.count == 0 {
			continue
		}
		lost = append(lost, kind.what+" of "+ui.Plural(kind.count, "path", "paths"))
		for _, word := range kind.words {
			*word = true
		}
	}
	if len(lost) > 0 {
		e.Notice("not restored: %s; to restore them, add --preserve %s %s", strings.Join(lost, "; "), &needed, again)
	}
}
