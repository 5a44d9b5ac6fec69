package parse

// AmbiguousError says that a text has two readings. Each says how to write it.
type AmbiguousError struct{ One, Other string }

func (e *AmbiguousError) Error() string { return "could mean " + e.One + " or " + e.Other }
