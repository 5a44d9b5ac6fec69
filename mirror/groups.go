package mirror

import "github.com/stardustdb/stardust/objectstore"

// A Grouper is an optional interface of a [Policy] that keeps objects for independent users, such as several
// databases. The groups of waiting downloads take turns, and the last of several download slots is
// only for a group that has no running download. So one group's downloads do not hold up another's. If several
// groups fill the slots, a further group waits until a running download ends, unless Options.ExtraGroupDownloads
// is set.
type Grouper interface {
	// Group returns the group of the download of path. It must be cheap, must not call the mirror, and must always
	// return the same group for a path.
	Group(path objectstore.Path) string
}

// groupFunc returns the Group method of a policy, or nil if the policy is no Grouper.
func groupFunc(policy Policy) func(objectstore.Path) string {
	grouper, ok := policy.(Grouper)
	if !ok {
		return nil
	}
	return grouper.Group
}
