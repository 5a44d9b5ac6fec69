// Package tarfile adds what archive/tar lacks: it notices an archive that is cut short, reads archives
// that follow each other, and spells extended attributes as GNU tar does.
package tarfile
