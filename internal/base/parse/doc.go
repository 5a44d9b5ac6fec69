// Package parse reads sizes, durations, times, the values of attributes, places and text files as people
// type and save them. An ordinary form gives the same result as the clean one; a form with two
// readings gives an [*AmbiguousError].
//
// Errors do not repeat the text, which the caller names together with its flag or
// parameter. All functions are safe for concurrent use.
package parse
