// Package workers tests a service whose processes share one database: they are restarted under load,
// and run in namespaces of their own.
package workers
