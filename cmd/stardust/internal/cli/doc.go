// Package cli has what the commands share: their environment, the flags and arguments that several take,
// such as revisions and paths in the database, and the ways of printing what several show.
package cli
