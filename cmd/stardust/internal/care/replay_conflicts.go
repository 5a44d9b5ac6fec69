package care

import (
	"fmt"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/history/replay"
)

const maybeExcludedFormat = "conflict: %s: the newest backup lacks it, but may have excluded it; it stays until an import with --delete removes it"

// printConflicts says one line for each conflict of a replay.
func printConflicts(e *cli.Env, say func(format string, args ...any), conflicts []replay.Conflict) {
	for _, c := range conflicts {
		switch {
		case c.Reason == replay.ReasonMaybeExcluded:
			say(maybeExcludedFormat, e.Name(c.Name))
		case c.Reason == replay.ReasonPolicy:
			say("conflict: both sides changed the retention policy of %s; the other side's policy was kept; save yours again if you need it", e.Name(c.Name))
		case c.Tag:
			say("conflict: the tag %s: %s", e.Name(c.Name), explainTagConflict(e, &c))
		case c.Reason == replay.ReasonFollowsLeftOut:
			say("conflict: %s: %s", e.Name(c.Name), explainFollower(e, &c))
		case c.Reason == "" || c.Kind != "":
			say("conflict: %s: %s", e.Name(c.Name), explainEditConflict(e, &c))
		default:
			say("conflict: %s: %s", e.Name(c.Name), explainReason(e, &c))
		}
	}
}

func explainTagConflict(e *cli.Env, c *replay.Conflict) string {
	switch {
	case c.Reason == replay.ReasonBranch:
		return "this file's change was left out, since its branch may have work that is not merged; try merge --dry-run, which says how to go on"
	case c.KeptAs != "":
		return fmt.Sprintf("the other side's tag keeps the name, and this file's version is %s; remove the one that you do not need", e.Name(c.KeptAs))
	}
	return "this file's change was left out, since the other side has set the tag or forgotten its revision; set or remove it again"
}

// explainFollower explains a conflict in which the other side has no part.
func explainFollower(e *cli.Env, c *replay.Conflict) string {
	const since = "since it builds on a merge or transaction of this file that was left out; repeat that, and then "
	if c.KeptAs == "" {
		return "this file's removal was left out, " + since + "remove it again"
	}
	return fmt.Sprintf("this file's version is %s, %smove this version into place", e.Name(c.KeptAs), since)
}

// explainEditConflict says what both sides did to a node, where each version is, and what to do.
func explainEditConflict(e *cli.Env, c *replay.Conflict) string {
	ours, theirs := e.Name(c.KeptAs), e.Name(c.OtherAt)
	switch {
	case c.Kind == replay.KindAttribute:
		return explainAttributeConflict(e, c)
	case c.Kind == replay.KindContent:
		return fmt.Sprintf("this file's version is %s, and the other side's is %s, since both changed its content; keep one, and remove the other", ours, theirs)
	case c.Kind == replay.KindName:
		return fmt.Sprintf("this file's version is %s, and the other side's is %s, since both used that name; rename or remove one", ours, theirs)
	case c.Kind == replay.KindDirectory:
		return fmt.Sprintf("this file's version is %s, since the other side removed its directory; move it to where it belongs, or remove it", ours)
	case c.Kind == replay.KindRemoved && c.KeptAs != "":
		return fmt.Sprintf("this file's version is %s, since the other side removed it; rename that to keep it, or remove it", ours)
	case c.Kind == replay.KindRemoved:
		return "this file's change was left out, since the other side removed the directory; restore it from the history if you need it"
	case c.Kind == replay.KindRemoval:
		return fmt.Sprintf("this file's change was left out: it removed what the other side changed, which is %s; remove that again if it must go", theirs)
	case c.Kind == replay.KindMove:
		at := theirs
		if c.KeptAs != "" {
			at = ours
		}
		return fmt.Sprintf("this file's change was left out: it moved what the other side moved, or to where that no longer fits; it is now %s; move it again if you need to", at)
	}
	return "this file's change was left out: both sides changed the owner or the permissions, and the other side's stay; import again to set yours"
}

// maxValueInConflict is how many bytes of an attribute's value a conflict's line shows. --json has all.
const maxValueInConflict = 1000

func explainAttributeConflict(e *cli.Env, c *replay.Conflict) string {
	value := func(text string) string {
		switch {
		case text == "":
			return "no value"
		case len(text) > maxValueInConflict:
			return strings.ToValidUTF8(text[:maxValueInConflict], "") + "…"
		}
		return text
	}
	lead := "this file's change was left out"
	if c.Reason == replay.ReasonTransaction {
		lead = "its transaction was left out as a whole"
	}
	lead += fmt.Sprintf(": it gave the attribute %s %s", e.Name(c.Attribute), value(c.Value))
	if c.OtherAt == "" {
		return lead + ", but the other side removed it; restore it from the history if you need it"
	}
	return lead + fmt.Sprintf(", and %s has the other side's, %s; stardust patch sets the one that you want", e.Name(c.OtherAt), value(c.OtherValue))
}

// explainReason explains a conflict that has a reason.
func explainReason(e *cli.Env, c *replay.Conflict) string {
	switch c.Reason {
	case replay.ReasonPurged:
		return "left out, since the other side has purged it; if it is no secret, get it from the file as it was"
	case replay.ReasonUnproven:
		return "one side may have purged it, but its record does not say; it stays, so purge it again with forget --path if it must go"
	case replay.ReasonBackup:
		return "the other side's version stays; this file's version is in the revision of its backup; restore that if you need it"
	case replay.ReasonErased:
		return "the other side changed it, but this file has purged it, so a push erases it there too; " +
			"to keep it, export it from there first, or within a day from a stardust clone --at a time before the push"
	case replay.ReasonSpared:
		return "the other side put it at a path that you have purged; it stays, so purge it too with forget --path if it must go"
	case replay.ReasonExpired:
		return "left out, since its content is not in this file and has expired in the bucket; store it again if you have it"
	case replay.ReasonBranch:
		return "this file has removed the branch, but it has work that is not merged, so it stays; merge it, or delete it again"
	case replay.ReasonMerge:
		const format = "this file's merge conflicts with what %[1]s has there, so it was left out as a whole; the branch %[2]s has all of this file's work; merge %[2]s into %[1]s again"
		return fmt.Sprintf(format, e.Name(c.OtherAt), e.Name(c.KeptAs))
	case replay.ReasonSharedBranch:
		const format = "the other side has worked on this branch too, so this file's merge was left out as a whole; %[1]s has the work of both; review a merge --dry-run, and merge %[1]s into %[2]s again, with the same --skip if you gave one"
		return fmt.Sprintf(format, e.Name(c.KeptAs), e.Name(c.OtherAt))
	case replay.ReasonUndo:
		return "this file's undo of a merge stays, but the other side has merged this branch again or deleted it, so no merge offers the undone changes again; " +
			"restore them from the history if you need them"
	case replay.ReasonForgottenMerge:
		return "one side's merge has changed it; the other side lacks that change, and has forgotten whether it merged the change and took it back; " +
			"the change stays, so take it back again if it must go"
	case replay.ReasonPartlyRemoved:
		return "this file's change was left out in part: the directory stays, with only what the other side has changed in it; remove it again if it must go"
	}
	if c.KeptAs == "" {
		return "its transaction was left out as a whole, so it stays as the other side has it; run the transaction again"
	}
	return fmt.Sprintf("its transaction was left out as a whole; this file's version is %s; run the transaction again, and remove that", e.Name(c.KeptAs))
}
