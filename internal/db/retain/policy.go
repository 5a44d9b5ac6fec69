package retain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// UnattendedWindow is the window of a policy that has none, when a running process applies it.
const UnattendedWindow = 24 * time.Hour

// Policy says how much to keep. A rule with a number keeps that many runs, and all when it is
// negative. A revision that any rule wants stays. Its JSON form is stored in databases.
type Policy struct {
	// Last keeps the newest runs.
	Last int `json:"last,omitempty"`
	// These keep the newest run in each of the most recent hours, days, weeks, months and
	// years that have one.
	Hourly  int `json:"hourly,omitempty"`
	Daily   int `json:"daily,omitempty"`
	Weekly  int `json:"weekly,omitempty"`
	Monthly int `json:"monthly,omitempty"`
	Yearly  int `json:"yearly,omitempty"`
	// Within is the length of the window.
	Within time.Duration `json:"within,omitempty"`
}

// Empty reports whether the policy has no rule.
func (p Policy) Empty() bool { return p == Policy{} }

// Window returns the length of the window that holds, which is zero if there is none.
func (p Policy) Window(unattended bool) time.Duration {
	if p.Within == 0 && unattended && !p.Empty() {
		return UnattendedWindow
	}
	return p.Within
}

// String lists the rules for people, as in "daily 7, within 36h".
func (p Policy) String() string {
	var parts []string
	for _, r := range p.counts() {
		switch {
		case r.limit < 0:
			parts = append(parts, r.name+" all")
		case r.limit > 0:
			parts = append(parts, fmt.Sprint(r.name, " ", r.limit))
		}
	}
	if p.Within > 0 {
		parts = append(parts, "within "+FormatWindow(p.Within))
	}
	if parts == nil {
		return "keep all"
	}
	return strings.Join(parts, ", ")
}

// FormatWindow writes a duration in the largest unit that divides it, as the command line takes it.
func FormatWindow(d time.Duration) string {
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "min"}, {time.Second, "s"}} {
		if d%unit.length == 0 {
			return fmt.Sprint(int64(d/unit.length), unit.name)
		}
	}
	return d.String()
}

// Rules are the policies of one database. Their JSON form is stored in it.
type Rules struct {
	// Policy is the general one.
	Policy
	// Unnamed says that payloads which no file ever named go too. It selects no revision.
	Unnamed bool `json:"unnamed,omitempty"`
	// In has the policies that override the general one at and beneath a path. Paths begin with
	// a slash, and only the root's ends with one. The longest path that fits holds.
	In map[string]Policy `json:"in,omitempty"`
}

// Empty reports whether there is no policy at all.
func (r Rules) Empty() bool { return r.Policy.Empty() && len(r.In) == 0 }

// String lists the policies for people.
func (r Rules) String() string {
	parts := []string{r.Policy.String()}
	for _, path := range sortedKeys(r.In) {
		parts = append(parts, "in "+path+": "+r.In[path].String())
	}
	return strings.Join(parts, "; ")
}

// Unattended returns the rules with the windows that hold when a running process applies them.
func (r Rules) Unattended() Rules {
	r.Within = r.Window(true)
	r.In = maps.Clone(r.In)
	for path, policy := range r.In {
		policy.Within = policy.Window(true)
		r.In[path] = policy
	}
	return r
}

// ShortestWindow returns the least window of a running process, and at most UnattendedWindow.
func (r Rules) ShortestWindow() time.Duration {
	shortest := min(UnattendedWindow, cmp.Or(r.Within, UnattendedWindow))
	for _, policy := range r.In {
		shortest = min(shortest, policy.Window(true))
	}
	return shortest
}

// For returns the policy that holds for a destination.
func (r Rules) For(destination string) Policy { return r.policyOf(r.scopeOf(destination)) }

// Only returns rules that apply a policy at a path, leave the overrides beneath it in force,
// and keep everything else.
func (r Rules) Only(path string, policy Policy) Rules {
	only := Rules{In: map[string]Policy{}}
	maps.Copy(only.In, r.In)
	maps.DeleteFunc(only.In, func(other string, _ Policy) bool { return !isAtOrBeneath(other, path) })
	only.In[path] = policy
	return only
}

// generalScope names the scope of the general policy. Other scopes are named by their paths.
const generalScope = ""

func (r Rules) scopeOf(destination string) string {
	scope := generalScope
	for path := range r.In {
		if len(path) > len(scope) && isAtOrBeneath(destination, path) {
			scope = path
		}
	}
	return scope
}

// scopesOf returns the scopes of a run with these paths: at least one, and each once.
func (r Rules) scopesOf(paths []string) (scopes []string) {
	for _, path := range paths {
		scopes = append(scopes, r.scopeOf(path))
	}
	if scopes == nil {
		return []string{generalScope}
	}
	return union(scopes, nil)
}

// Confines reports whether a run, which may be nil, changes nothing outside of its own scopes.
// Its commits then need no Changed.
func (r Rules) Confines(run *Run) bool {
	if run == nil || len(run.Destinations) == 0 {
		return false
	}
	for path := range r.In {
		if slices.ContainsFunc(run.Destinations, func(top string) bool { return path != top && isAtOrBeneath(path, top) }) {
			return false
		}
	}
	return true
}

// AddChange adds to a commit's Changed the scopes of one node, given its paths before and after.
// A path is empty where the node did not exist. A move takes along all that is beneath it.
func (r Rules) AddChange(changed []string, was, is string) []string {
	moved := was != "" && is != "" && was != is
	left, entered := r.scopeOf(was), r.scopeOf(is)
	for scope := range r.In {
		touched := scope == left || scope == entered || moved && (isAtOrBeneath(scope, was) || isAtOrBeneath(scope, is))
		if touched && !slices.Contains(changed, scope) {
			changed = append(changed, scope)
		}
	}
	return changed
}

func (r Rules) policyOf(scope string) Policy {
	if scope == generalScope {
		return r.Policy
	}
	return r.In[scope]
}

// isAtOrBeneath differs from treepath.Within for the empty path, which means "no path" here and is not beneath the root.
func isAtOrBeneath(path, top string) bool {
	return path == top || strings.HasPrefix(path, strings.TrimSuffix(top, "/")+"/")
}
