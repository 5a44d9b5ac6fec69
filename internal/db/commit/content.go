package commit

import (
	"bytes"
	"slices"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// setContent plans a file's new content, whichever call writes it. It removes what described the old one,
// except from the attributes that the same write changes. described says that it changes attributes.NameFile.
func (p *Plan) setContent(entity int64, d digest.Digest, given []Change, described bool) error {
	p.add(catalog.Digest(entity, catalog.AttributeDigest, d))
	hasAttributes := false // most files have none, which spares the queries below
	err := p.state().Attributes(entity, func(string, []byte) bool {
		hasAttributes = true
		return false
	})
	if err == nil && !hasAttributes { // an error counts only if those queries meet it too
		return nil
	}
	outdated, err := p.outdated(entity, given)
	if err != nil {
		return err
	}
	if err := p.setAttributes(entity, outdated, merge); err != nil {
		return err
	}
	if described || changed(given, attributes.NameFile) {
		return nil
	}
	old, err := p.state().Attribute(entity, attributes.NameFile)
	if err != nil || old == nil {
		return err
	}
	// The file is no link any more, and an old time would hide the change from programs that go by times.
	_, err = p.describeNode(entity, []byte("{}"), attributes.MemberType|attributes.MemberMTime|attributes.MemberLink, true)
	return err
}

// outdated returns the merge patches that remove what told HTTP clients how to decode and check the old content.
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
