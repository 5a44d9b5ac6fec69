// Package exporter copies the tree of a database to a local directory or a tar archive.
//
// An export walks the tree, makes the directories, and writes the files in parallel, each whole or not
// at all. It then makes hard links, removes what the tree lacks, and gives the directories their metadata.
//
// It accesses the database through a [Source], and knows neither tables nor chunks.
package exporter
