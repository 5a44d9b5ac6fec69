// A directory with a go.mod of its own is left out of the module that users download, so they do not get these archives.
module stored
