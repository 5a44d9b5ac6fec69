// Package containers tests the program under the conditions of containers: little memory, a read-only root, a file that
// is mounted alone, a volume without inodes, and gVisor.
package containers
