// Package ignore matches paths against patterns in the form of gitignore.
package ignore
