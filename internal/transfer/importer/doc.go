// Package importer copies file systems, local sources and tar archives into the tree of a database.
//
// An import walks its source, stores the content of the files in parallel, and adds them to the tree
// in one commit, or in several if they are many. Before an import that deletes, a [Guard] looks for mistakes.
//
// It accesses the database through a [Target], and knows neither tables nor chunks.
package importer
