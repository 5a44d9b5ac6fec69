package tree

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// A commit that removes the directory of an import records that, in an annotation with this prefix and the path's key. Its value
// is the id of the last run into that directory. Retention then lets that run expire, if it was the only one.
const removedPrefix = "stardust/removed/"

// An import that changes nothing makes no commit, so the history shows one run for the nightly backup of a folder that never
// changes. A setting with this prefix and the path's key tells the two apart. Its value is the id of the run that was repeated.
const repeatedPrefix = "repeated/"

// lastRunInto returns the id of the last run into the path with a key, or nothing. isRepeated is true if this file has
// recorded a later import that changed nothing.
func lastRunInto(v *catalog.View, key retain.Key) (id string, isRepeated bool, _ error) {
	last, err := v.Annotation(runPrefix + string(key))
	if err != nil || last.Value == nil {
		return "", false, err
	}
	run, _ := ParseRunInfo(last.Value) // a damaged mark has no id
	repeated, err := v.Setting(repeatedPrefix + string(key))
	return run.ID, repeated == run.ID, err
}

// RepeatSettings returns the settings, by name, that record an import which has changed nothing in its destinations.
func RepeatSettings(v *catalog.View, destinations []string) (map[string]string, error) {
	settings := make(map[string]string)
	for _, path := range destinations {
		key := retain.PathKey(path)
		id, isRepeated, err := lastRunInto(v, key)
		if err != nil {
			return nil, err
		}
		if id != "" && !isRepeated {
			settings[repeatedPrefix+string(key)] = id
		}
	}
	return settings, nil
}

// RemovalAnnotations returns the annotations for a commit with some facts, by name. The view is of the state before it.
func RemovalAnnotations(v *catalog.View, facts []catalog.Fact) (annotations map[string][]byte, _ error) {
	paths := map[int64]string{catalog.Root: ""}
	for i := range facts {
		if !catalog.BeginsDirectoryRemoval(facts[i:]) {
			continue
		}
		path, err := rememberedPath(v, facts[i].Entity, paths)
		if err != nil {
			return nil, err
		}
		key := retain.PathKey(path)
		id, isRepeated, err := lastRunInto(v, key)
		if err != nil {
			return nil, err
		}
		if id != "" && !isRepeated {
			if annotations == nil {
				annotations = make(map[string][]byte)
			}
			annotations[removedPrefix+string(key)] = []byte(`"` + id + `"`)
		}
	}
	return annotations, nil
}

// rememberedPath returns the path of a node, and adds it to paths. A removed tree costs one lookup for each directory.
func rememberedPath(v *catalog.View, entity int64, paths map[int64]string) (string, error) {
	n, err := Node(v, entity)
	if err != nil {
		return "", err
	}
	above, isKnown := paths[n.Parent]
	if !isKnown {
		names, err := Path(v, n.Parent)
		if err != nil {
			return "", err
		}
		above = "/" + strings.Join(names, "/")
	}
	paths[entity] = above + "/" + n.Name
	return paths[entity], nil
}

// RemovedDestinations returns those of a run's destinations that were removed after it, and are missing in the view. So an undo
// of the removal takes effect at once.
func RemovedDestinations(v *catalog.View, run *retain.Run) (removed []string, err error) {
	removed = slices.DeleteFunc(slices.Clone(run.Destinations), func(path string) bool {
		mark, errMark := v.Annotation(removedPrefix + string(retain.PathKey(path)))
		if err = cmp.Or(err, errMark); string(mark.Value) != `"`+run.ID+`"` {
			return true
		}
		names, _ := SplitPath(path) // a stored path is valid
		_, errAt := At(v, path, names)
		if !Refused(errAt) {
			err = cmp.Or(err, errAt)
		}
		return !Refused(errAt)
	})
	return removed, err
}
