package query

import "slices"

// A range such as amount>1000 says nothing of a file whose amount is "about 2k": that value is neither greater nor less. The
// file is silently no match, although a person may well mean it. [FrontEndOptions.Uncompared] finds those files, whatever
// their spelling is, so that a front end can name them.

// orUncompared widens the filter of a comparison by the files that the comparison cannot judge, and notes those files.
func (p *typedParser) orUncompared(c typedComparison, f filter) filter {
	if !p.seeksUncompared || c.isEquality() {
		return f
	}
	name := f.conditions[0].name
	tests := []test{{acceptsAny: true}}
	for _, c.sign = range []string{"<", ">="} {
		scratch := typedParser{now: p.now, isForSearchBox: p.isForSearchBox}
		side, _ := scratch.convert(c) // c's own sign has had the same errors
		t := side.conditions[0].tests[0]
		t.isNegated = true
		tests = append(tests, t)
	}
	uncompared := func() filter { return filter{conditions: []condition{{name, slices.Clip(tests)}}} }
	p.uncompared = append(p.uncompared, uncompared())
	return anyOf([]filter{f, uncompared()})
}

// onlyUncompared returns the filter for the files that some range cannot judge. Without a range, it holds for none.
func (p *typedParser) onlyUncompared() filter {
	if len(p.uncompared) == 0 {
		return passing("labels", test{}) // any name will do, since this test accepts nothing
	}
	return anyOf(p.uncompared)
}

// HasRange reports whether a valid reading compares by <, <=, > or >= in a typed condition.
func (r *Reading) HasRange() bool {
	for _, condition := range r.Where {
		for _, c := range comparisonsOf(condition) {
			if c.Sign != "=" {
				return true
			}
		}
	}
	return false
}
