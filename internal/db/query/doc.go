// Package query finds the files and directories that meet conditions on their attributes, names and content.
//
// The main types:
//
//   - A [Query] is a checked filter with its [Options]. It decides whether one node matches.
//   - A [Search] runs a Query on a [Tree]. It returns the matches in order, a page at a time, or counts them.
//   - A [Match] is one result. Its cursor lets a later Search continue after it.
//
// docs/reference/queries.md defines what matches, and in which order. search.go says how the matches are found.
package query
