package objectstore

// Bandwidth limits the bodies of all of a store's requests together, in bytes per second.
// Zero or less means no limit. The time that a transfer waits for it never counts as silence.
type Bandwidth struct {
	Up, Down int64
}
