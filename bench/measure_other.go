//go:build !unix

package main

import "time"

// The benchmarks need Unix. These let the package build elsewhere.

func processCPU() time.Duration { return 0 }

func syncDisks() {}
