package api

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
)

const (
	// endingPattern matches the part of a name that tells its type. A dot that begins the name is none.
	endingPattern = `(?s)^.+?((?:\.tar)?\.\w+)$`
	// maxNameBytes is the longest name that local file systems take. A number does not make a name longer than that.
	maxNameBytes = 255
)

// chooseFreeNames changes the destinations that exist in a tree, or that an earlier pair has. All are in one directory.
// A node that is moved to where it is keeps its name.
func chooseFreeNames(tree stardust.Tree, pairs []history.Pair, isCopy bool) (err error) {
	chosen := make(map[string]bool)
	choose := func(to string) bool {
		if chosen[to] {
			return false
		}
		chosen[to] = true
		_, errResolve := nodes.Resolve(tree, to)
		if errResolve != nil && !isNotFound(errResolve) {
			err = errResolve
		}
		return errResolve != nil
	}
	isInPlace := func(p *history.Pair) bool { return slices.Equal(splitPath(p.From), splitPath(p.To)) }
	// Free names are chosen first, so that a numbered name does not take one of them.
	var taken []*history.Pair
	for i := range pairs {
		if (isCopy || !isInPlace(&pairs[i])) && !choose(pairs[i].To) {
			taken = append(taken, &pairs[i])
		}
	}
	endings, tried := regexp.MustCompile(endingPattern), make(map[string]int)
	for _, p := range taken {
		directory, name := path.Split(p.To)
		isDuplicate, ending := isInPlace(p), ""
		parts := endings.FindStringSubmatch(name)
		if parts != nil {
			ending = parts[1]
		}
		series := name + numberSuffix(1, isDuplicate) // equal names go on counting, so each takes about one look-up
		for isFree := false; !isFree; isFree = choose(p.To) {
			tried[series]++
			suffix := numberSuffix(tried[series], isDuplicate) + ending
			stem := name[:max(0, min(len(name)-len(ending), maxNameBytes-len(suffix)))]
			p.To = directory + strings.ToValidUTF8(stem, "") + suffix
		}
	}
	return err
}

// numberSuffix returns what the nth try adds to a name. isDuplicate is true for a copy beside its original.
func numberSuffix(n int, isDuplicate bool) string {
	switch {
	case !isDuplicate:
		return fmt.Sprintf(" (%d)", n+1)
	case n == 1:
		return " copy"
	}
	return fmt.Sprintf(" copy %d", n)
}
