//go:build !linux

package need

import "errors"

func mount() (string, error) { return "", unfit(errors.New("the test is for Linux")) }

func fuse() (string, error) { return "", unfit(errors.New("the mount is for Linux")) }

func davfs() (string, error) { return "", unfit(errors.New("the test is for Linux")) }

func attributes() (string, error) { return "", nil } // macOS has them, and Windows none of the tests

func exFAT() (string, error) { return mount() }

func fileSystem(string) func() (string, error) { return mount }

func memoryLimit() (string, error) { return mount() }

func namespaces() (string, error) { return mount() }
