package transfer

import (
	"context"
	"io"
)

// ReadState returns a reader of a file in the state directory of a server. It holds one piece at a time.
func (tr *Transfer) ReadState(ctx context.Context, server uint64, file string) io.Reader {
	return &stateReader{next: func(offset int64) ([]byte, error) {
		if err := context.Cause(ctx); err != nil {
			return nil, err // a call to this server does not look at ctx
		}
		return pieceCall.Ask(ctx, tr.Peers, server, statePiece{file, offset})
	}}
}

type stateReader struct {
	next   func(offset int64) ([]byte, error)
	offset int64
	piece  []byte
}

// Read implements [io.Reader].
func (r *stateReader) Read(into []byte) (n int, err error) {
	if len(r.piece) == 0 {
		if r.piece, err = r.next(r.offset); err != nil {
			return 0, err
		}
		if len(r.piece) == 0 {
			return 0, io.EOF
		}
	}
	n = copy(into, r.piece)
	r.piece, r.offset = r.piece[n:], r.offset+int64(n)
	return n, nil
}
