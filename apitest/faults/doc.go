// Package faults tests what a database does when its disk fails, its file is damaged or its process is killed.
// It has only tests, which reach inside the database through internal/testing/access.
package faults
