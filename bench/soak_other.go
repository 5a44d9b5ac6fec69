//go:build !linux

package main

func soakCases() []benchCase { return nil }
