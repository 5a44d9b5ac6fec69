// Package localfs reads and writes single files of the operating system with their metadata: times,
// owners, extended attributes and holes. It hides how the systems differ, and knows no database.
package localfs
