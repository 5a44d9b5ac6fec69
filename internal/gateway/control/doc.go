// Package control lets the commands inspect and repair a mirror's directory, whether or not a sidecar has it open.
//
// A [Maintainer] does the work. [Maintain] returns one for a mirror in this process. A process that keeps a mirror open
// calls [Serve], and other processes then get its Maintainer from [Dial].
package control
