// Package ccalls measures what a call from C adds to the same call in Go:
//
//	go test ./bench/ccalls -bench .
package ccalls
