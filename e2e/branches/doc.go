// Package branches tests merges with real processes: through kills and races, and after work on a mount.
// It has only tests.
package branches
