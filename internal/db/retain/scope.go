package retain

import "slices"

// findScopes returns the commits of each scope, in order. A run with several destinations may be
// in several scopes, and stays if one of them keeps it. In wider, the scope of a path also has the
// other commits that changed something there.
func (d *decider) findScopes() (own, wider map[string][]entry) {
	paths := make(map[string][]string) // by run; its last commit knows all of them
	changed := make(map[string][]string)
	for _, commit := range d.Commits {
		if commit.Run != nil {
			paths[commit.Run.ID] = commit.Run.paths()
			changed[commit.Run.ID] = union(changed[commit.Run.ID], commit.Changed)
		}
	}
	own = make(map[string][]entry)
	wider = make(map[string][]entry)
	for i, commit := range d.Commits {
		scopes, others := []string{generalScope}, commit.Changed
		if commit.Run != nil {
			scopes, others = d.Rules.scopesOf(paths[commit.Run.ID]), changed[commit.Run.ID]
		}
		for _, scope := range scopes {
			own[scope] = append(own[scope], d.entry(i))
		}
		for _, scope := range union(scopes, others) {
			wider[scope] = append(wider[scope], d.entry(i))
		}
	}
	return own, wider
}

func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

// keepScopes applies each policy to the commits of its scope, and again together with the other
// commits that changed something there. So those can push out none of its own.
func (d *decider) keepScopes() {
	own, wider := d.findScopes()
	for _, scope := range sortedKeys(wider) {
		policy, commits := d.Rules.policyOf(scope), wider[scope]
		d.keepScope(policy, own[scope])
		mayLackChanges := d.Skimmed && scope != generalScope
		if len(commits) == len(own[scope]) && !mayLackChanges {
			continue
		}
		d.keepScope(policy, commits)
		// The first change ended a state too, whose own commit may be forgotten.
		if commits[0].index > 0 {
			before := []entry{d.entry(commits[0].index - 1)}
			d.keepCurrent(append(before, commits...), policy.Window(d.Unattended))
		}
	}
}

// keepScope applies a policy to all commits of its scope together.
func (d *decider) keepScope(policy Policy, commits []entry) {
	if policy.Empty() {
		d.keepAll(commits)
		return
	}
	runs := slices.DeleteFunc(slices.Clone(commits), func(e entry) bool { return !d.endsRun[e.index] })
	d.count(policy, runs)
	// Bookkeeping pushes out no work. It still counts above, since it may show the work of forgotten commits.
	work := slices.DeleteFunc(slices.Clone(runs), func(e entry) bool { return d.Commits[e.index].Bookkeeping })
	if len(work) < len(runs) {
		d.count(Policy{Last: policy.Last}, work)
	}
	// An emptied commit was probably a run, but may only have removed a tag. In doubt, count both ways.
	d.count(policy, slices.DeleteFunc(slices.Clone(commits), func(e entry) bool { return !d.endsRun[e.index] && !d.Commits[e.index].Emptied }))
	d.keepCurrent(commits, policy.Window(d.Unattended))
	if !d.Unattended {
		d.keepRecent(runs, policy.Within)
	}
}
