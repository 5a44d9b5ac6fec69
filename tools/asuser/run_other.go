//go:build !linux

package main

func run(args []string) error { return command(args).Run() }
