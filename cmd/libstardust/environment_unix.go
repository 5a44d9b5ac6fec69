//go:build cgo && unix

package main

// #ifdef __APPLE__
// #include <crt_externs.h>
// static char **current_environment(void) { return *_NSGetEnviron(); }
// #else
// extern char **environ;
// static char **current_environment(void) { return environ; }
// #endif
import "C"

import (
	"os"
	"strings"
	"unsafe"
)

// copyEnvironment brings Go's copy of the environment up to date. Go has made that copy when the library was loaded, so the
// clouds' SDKs would miss the credentials that a notebook sets after its imports.
//
// Go passes each change on to C, where it changes nothing. That is why only differences are copied.
func copyEnvironment() {
	table.environment.Lock()
	defer table.environment.Unlock()
	current := make(map[string]string)
	for entry := C.current_environment(); entry != nil && *entry != nil; entry = (**C.char)(unsafe.Add(unsafe.Pointer(entry), unsafe.Sizeof(*entry))) {
		name, value, isValid := strings.Cut(C.GoString(*entry), "=")
		if _, isRepeated := current[name]; isValid && !isRepeated { // getenv finds the first
			current[name] = value
		}
	}
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if _, isSet := current[name]; !isSet {
			_ = os.Unsetenv(name) // it cannot fail on Unix
		}
	}
	for name, value := range current {
		if known, isKnown := os.LookupEnv(name); !isKnown || known != value {
			_ = os.Setenv(name, value) // it fails only for an empty name, which nobody asks for
		}
	}
}
