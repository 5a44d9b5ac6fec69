// Package core holds the state of an open database: opening and closing, the takeover by a guest, the admission of calls,
// read views, streams, a batch's staging, and the translation of errors.
//
// The root package declares its types in terms of these:
//
//	type DB core.DB // likewise Tree, Batch and Document; Upload, Reader and PluginStream are a Stream
//
// A defined type inherits no methods, so programs see only the root's. The packages of this module reach the rest by a
// conversion that no other module can spell:
//
//	tags, err := (*core.DB)(db).StoredTags()
//
// So a type here must have no exported field if the root declares a type in terms of it. Operations that return the root's
// own types, such as its records, are in internal/nodes instead.
//
// Methods return errors of the root's type Error only if they add the operation's name with [WithOp]. The caller of any
// other method does that.
package core
