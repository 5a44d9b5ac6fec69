package commit

import (
	"bytes"
	"slices"

	"github.com/stardustdb/stardust/internal/attributes"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/dust"
)

// setContent plans a file's new content. It removes what told HTTP clients how to decode and
// check the old one, except from attributes that the same write changes.
func (p *Plan) setContent(entity int64, d digest.Digest, given []Change) error {
	p.add(catalog.Digest(entity, catalog.AttributeDigest, d))
	outdated, err := p.outdated(entity, given)
	if err == nil && len(outdated) > 0 {
		_, _, err = p.Merge(entity, outdated, 0)
	}
	return err
}

// outdated returns that removal as merge patches.
func (p *Plan) outdated(entity int64, given []Change) (patches []Change, err error) {
	for _, of := range attributes.OfContent() {
		if changed(given, of.Attribute) {
			continue
		}
		old, err := p.state().Attribute(entity, of.Attribute)
		if err != nil {
			return nil, err
		}
		if !bytes.HasPrefix(old, []byte("{")) {
			continue
		}
		if of.Attribute == attributes.NameMetadata {
			etag, err := p.state().Attribute(entity, attributes.NameETag)
			if err != nil {
				return nil, err
			}
			// Clients keep times and checksums under names of their own, so all of it goes, as on S3.
			if attributes.WrittenOverS3(etag) {
				patches = append(patches, Change{Name: of.Attribute})
				continue
			}
		}
		nulls := make([]dust.Member, len(of.Members))
		for i, name := range of.Members {
			nulls[i].Name = name
		}
		patches = append(patches, Change{Name: of.Attribute, Value: dust.NewObject(nulls...)})
	}
	return patches, nil
}

// changed reports whether an attribute is among changes.
func changed(changes []Change, name string) bool {
	return slices.ContainsFunc(changes, func(c Change) bool { return c.Name == name })
}
