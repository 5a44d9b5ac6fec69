// Package holder connects the process that has a database open for writing, its holder, with
// guests: other processes that want to write, too.
//
// A guest connects to a Unix socket whose name the holder announces by a lock on the database file. Each of the two
// processes proves by another lock that it may write the file and has the file's key. A connection then carries any
// number of concurrent [Call]s. Package engine defines what the messages mean.
package holder
