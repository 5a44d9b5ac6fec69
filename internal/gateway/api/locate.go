package api

// This file finds in the present the nodes that a client has seen in an earlier revision.

import (
	"context"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// locateRequest names nodes by the paths that they once had.
type locateRequest struct {
	Paths []string `json:"paths" minItems:"1" maxItems:"4096" doc:"The paths of files and directories."`
	Seen  int64    `json:"seen" minimum:"1" doc:"The revision in which they had those paths."`
}

type locateOutput struct {
	Body []string `nullable:"false"`
}

func (h *Handler) addLocateRoutes() {
	operation := h.describeWrite("locate", "/v1/locate", locateRequest{}, "Say where the files and directories of an earlier revision are now.",
		"The answer has a path with a leading slash for each. That is the given path unless the node is known to have moved to a place that the account may see. "+
			"It changes nothing, but is for accounts that may write.")
	delete(operation.Responses, "200") // huma describes locateOutput
	huma.Register(h.api, operation, func(ctx context.Context, in *struct{ Body locateRequest }) (*locateOutput, error) {
		paths, err := h.locate(ctx, &in.Body)
		return &locateOutput{paths}, problemOrNil(err)
	})
}

func (h *Handler) locate(ctx context.Context, in *locateRequest) ([]string, error) {
	then, err := h.seenTree(ctx, in.Seen)
	if err != nil {
		return nil, err
	}
	latest, err := h.db.Snapshot()
	if err != nil {
		return nil, err
	}
	g, paths := grant.From(ctx), make([]string, len(in.Paths))
	for i, path := range in.Paths {
		paths[i] = "/" + trimSlashes(path)
		if latest.Revision() == in.Seen { // the usual case, in which a large selection costs no read
			continue
		}
		entity, err := entityAt(then, g.Path(path))
		if err != nil {
			return nil, err
		}
		now, err := h.presentPath(ctx, entity)
		if err != nil {
			return nil, err
		}
		if now != "" {
			paths[i], _ = g.Relative(now)
		}
	}
	return paths, nil
}

// seenTree returns the tree that a client has seen. If that revision is gone, nothing is known to have moved, so the result
// is the present tree.
func (h *Handler) seenTree(ctx context.Context, revision int64) (stardust.Tree, error) {
	then, err := h.objectsAt(ctx, revision)
	if err != nil && problemOf(err).Status == stardust.StatusNotFound.String() {
		return h.currentTree(ctx), nil
	}
	return stardust.Tree(then), err
}

// presentPath returns a node's path in the database. It is empty for the root, and if the request may see no such node.
func (h *Handler) presentPath(ctx context.Context, entity int64) (string, error) {
	if entity == noEntity {
		return "", nil
	}
	names, err := h.currentTree(ctx).Path(entity)
	if isNotFound(err) {
		return "", nil
	}
	path := strings.Join(names, "/")
	if _, isInside := grant.From(ctx).Relative(path); !isInside {
		return "", err
	}
	return path, err
}
