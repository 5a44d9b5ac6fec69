// Package apitest has the tests of package stardust that use only its public API. Those that reach
// inside it are in apitest/faults.
package apitest
