package states

import (
	"context"
	"errors"
	"fmt"
	"io"
)

// pieceBytes is how much of a state file one server gives to another at a time.
const pieceBytes = 8 << 20

// Piece returns the next bytes of a file in the state directory, from an offset. At the end
// of the file it returns none.
func (s *States) Piece(name string, offset int64) ([]byte, error) {
	f, err := s.dir.read(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err != nil {
		return nil, s.dir.failed("read "+name, err)
	}
	piece := make([]byte, min(pieceBytes, max(0, info.Size()-offset)))
	n, err := f.ReadAt(piece, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, s.dir.failed("read "+name, err)
	}
	return piece[:n], nil
}

// Fetch writes a state that another server has into a file of the state directory. read
// returns what Piece returns there. The file appears only if it has the state with that hash.
func (s *States) Fetch(ctx context.Context, name, hash string, read func(ctx context.Context, offset int64) ([]byte, error)) error {
	if err := checkName(name); err != nil {
		return err
	}
	f, done, err := s.dir.create(name)
	if err != nil {
		return err
	}
	write := s.dir.into(f, name)
	for err == nil {
		var piece []byte
		if piece, err = read(ctx, f.Size()); err == nil && len(piece) == 0 {
			break
		}
		if err == nil {
			err = write(piece)
		}
	}
	if err = done(err); err != nil {
		return err
	}
	saved, err := s.openSaved(name)
	if err == nil && saved.manifest.StateHash != hash {
		err = fmt.Errorf("it has the state %s, not %s", saved.manifest.StateHash, hash)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("file %s: %w", name, err), s.remove(name))
	}
	return nil
}
