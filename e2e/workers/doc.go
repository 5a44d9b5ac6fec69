// Package workers tests a service whose processes share one database: they are restarted under load,
// run in namespaces of their own, and are upgraded one at a time.
package workers
