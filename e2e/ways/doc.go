// Package ways tests every way to change a file against what must survive the change.
package ways
