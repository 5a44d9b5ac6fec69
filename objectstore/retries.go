package objectstore

import "strconv"

// Retries says how many times a call that failed for a transient reason is retried: a
// positive number is the maximum number of retries; zero selects the default of the
// enclosing options.
type Retries int

const (
	// RetryForever retries until the call succeeds, fails permanently, or its context
	// ends.
	RetryForever Retries = -1
	// NoRetries disables retries.
	NoRetries Retries = -2
)

// Valid reports whether r is a number of retries, [RetryForever], [NoRetries] or zero.
func (r Retries) Valid() bool { return r >= NoRetries }

// Or returns r, or byDefault when r is zero.
func (r Retries) Or(byDefault Retries) Retries {
	if r == 0 {
		return byDefault
	}
	return r
}

// Allow reports whether a call may be retried after done retries. Zero allows nothing;
// see [Retries.Or].
func (r Retries) Allow(done int) bool {
	return r == RetryForever || r > 0 && done < int(r)
}

// String returns "forever", "none", "default" or the number.
func (r Retries) String() string {
	switch r {
	case RetryForever:
		return "forever"
	case NoRetries:
		return "none"
	case 0:
		return "default"
	}
	return strconv.Itoa(int(r))
}
