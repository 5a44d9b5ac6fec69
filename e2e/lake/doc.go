// Package lake tests programs in Python, Node and C that open a bucket's URL: against MinIO and the emulators of Google and
// Azure, and in a seeded test that kills workers and cuts their lines.
package lake
