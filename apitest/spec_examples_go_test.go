package apitest

import (
	"io"
	"strings"

	"github.com/stardustdb/stardust"
)

func specGet(db *stardust.DB, show func(any)) error {
	upload, err := db.Objects().Upload()
	if err != nil {
		return err
	}
	defer upload.Close()
	if _, err := upload.Write([]byte("Hello, objects")); err != nil {
		return err
	}
	published, err := upload.Finish()
	if err != nil {
		return err
	}
	defer published.Close()

	nodes, err := stardust.Parse([]byte(`[{name hello.txt digest {#sha256 "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"}}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()
	created, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	created.Close()

	result, err := db.Objects().Get(1)
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specLookup(db *stardust.DB, show func(any)) error {
	nodes, err := stardust.Parse([]byte(`[{name notes}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()
	created, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	created.Close()

	// Entity 0 is the root directory.
	result, err := db.Objects().Lookup(0, "notes")
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specChildren(db *stardust.DB, show func(any)) error {
	nodes, err := stardust.Parse([]byte(`[{name notes} {name drafts}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()
	created, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	created.Close()

	result, err := db.Objects().Children(0)
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specPath(db *stardust.DB, show func(any)) error {
	nodes, err := stardust.Parse([]byte(`[{name notes} {name drafts under 1}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()
	created, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	created.Close()

	result, err := db.Objects().Path(2)
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specFiles(db *stardust.DB, show func(any)) error {
	upload, err := db.Objects().Upload()
	if err != nil {
		return err
	}
	defer upload.Close()
	if _, err := upload.Write([]byte("Hello, objects")); err != nil {
		return err
	}
	published, err := upload.Finish()
	if err != nil {
		return err
	}
	defer published.Close()

	nodes, err := stardust.Parse([]byte(`[{name a.txt digest {#sha256 "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"}} {name b.txt digest {#sha256 "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"}}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()
	created, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	created.Close()

	result, err := db.Objects().Files("95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb")
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specManifest(db *stardust.DB, show func(any)) error {
	upload, err := db.Objects().Upload()
	if err != nil {
		return err
	}
	defer upload.Close()
	if _, err := upload.Write([]byte("Hello, objects")); err != nil {
		return err
	}
	published, err := upload.Finish()
	if err != nil {
		return err
	}
	defer published.Close()

	result, err := db.Objects().Manifest("95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb")
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specCreate(db *stardust.DB, show func(any)) error {
	upload, err := db.Objects().Upload()
	if err != nil {
		return err
	}
	defer upload.Close()
	if _, err := upload.Write([]byte("Hello, objects")); err != nil {
		return err
	}
	published, err := upload.Finish()
	if err != nil {
		return err
	}
	defer published.Close()

	// under 1 places hello.txt in the first node of the request.
	nodes, err := stardust.Parse([]byte(`[{name notes} {name hello.txt under 1 digest {#sha256 "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"}}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()

	result, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specUpdate(db *stardust.DB, show func(any)) error {
	for _, text := range []string{"Hello, objects", "Revised notes"} {
		upload, err := db.Objects().Upload()
		if err != nil {
			return err
		}
		if _, err := upload.Write([]byte(text)); err != nil {
			upload.Close()
			return err
		}
		published, err := upload.Finish()
		upload.Close()
		if err != nil {
			return err
		}
		published.Close()
	}

	nodes, err := stardust.Parse([]byte(`[{name hello.txt digest {#sha256 "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"}}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()
	created, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	created.Close()

	// 0 skips the revision check; pass a record's revision to refuse a stale write.
	result, err := db.Objects().Update(1, "2b6d3a4299dac5900171112d4fd569b48e54711d8937f6ff5ca00528d47afad2", 0)
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specMove(db *stardust.DB, show func(any)) error {
	nodes, err := stardust.Parse([]byte(`[{name notes} {name drafts}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()
	created, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	created.Close()

	// false refuses to replace a node that already has the name.
	result, err := db.Objects().Move(2, 1, "archive", 0, false)
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specRemove(db *stardust.DB, show func(any)) error {
	nodes, err := stardust.Parse([]byte(`[{name drafts}]`), stardust.DUST)
	if err != nil {
		return err
	}
	defer nodes.Close()
	created, err := db.Objects().Create(nodes)
	if err != nil {
		return err
	}
	created.Close()

	if err := db.Objects().Remove(1, 0); err != nil {
		return err
	}
	return nil
}

func specUpload(db *stardust.DB, show func(any)) error {
	upload, err := db.Objects().Upload()
	if err != nil {
		return err
	}
	// Close abandons the upload unless it finished.
	defer upload.Close()

	// The upload stream implements io.Writer, so io.Copy can stream into it.
	if _, err := io.Copy(upload, strings.NewReader("Hello, objects")); err != nil {
		return err
	}

	result, err := upload.Finish()
	if err != nil {
		return err
	}
	defer result.Close()
	show(result)
	return nil
}

func specOpen(db *stardust.DB, show func(any)) error {
	upload, err := db.Objects().Upload()
	if err != nil {
		return err
	}
	defer upload.Close()
	if _, err := upload.Write([]byte("Hello, objects")); err != nil {
		return err
	}
	published, err := upload.Finish()
	if err != nil {
		return err
	}
	defer published.Close()

	reader, err := db.Objects().Open("95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb")
	if err != nil {
		return err
	}
	defer reader.Close()
	// The reader is an io.ReadSeeker and an io.ReaderAt.
	if _, err := reader.Seek(7, io.SeekStart); err != nil {
		return err
	}
	data := make([]byte, 7)
	read, err := io.ReadFull(reader, data)
	if err != nil {
		return err
	}
	// data holds "objects".
	result := int64(read)
	show(result)
	return nil
}
