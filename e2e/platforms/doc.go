// Package platforms tests Stardust under Wine, under qemu-user as arm64, and on sshfs.
// "make test-platforms" builds the programs that its tests run; without them they are skipped.
package platforms
