//go:build race

package slatedb_test

// raceDetector reports that the race detector is on, making everything about four times
// slower.
const raceDetector = true
