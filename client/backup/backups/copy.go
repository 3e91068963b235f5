package backups

import (
	"context"
	"io"
)

// Open opens the state file of the copy, for reading until ctx ends.
func (c Copy) Open(ctx context.Context) (io.ReadCloser, error) {
	return c.In.folder.Open(ctx, c.File.Name)
}
