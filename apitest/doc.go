// Package apitest has the tests of package stardust that use only its public API. Those that reach
// inside it lie beside its source.
package apitest
