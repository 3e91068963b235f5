package bucket

import (
	"context"
	"fmt"
	"io"

	"github.com/minio/minio-go/v7"
)

// Open implements [backup.Folder]. If the connection breaks, the reader continues on another.
func (p *Prefix) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, in: p, name: name}
	e := &effort{in: p, operation: openFile, name: name}
	if err := e.repeat(ctx, func() error { return d.request(e) }); err != nil {
		return nil, err
	}
	return d, nil
}

// download reads an object.
type download struct {
	ctx        context.Context
	in         *Prefix
	name, etag string
	at, size   int64
	ended      error // each further Read returns it, and does not wait again

	body   io.ReadCloser // of the present request, or nil
	cancel context.CancelFunc
}

// request asks for the rest of the same object.
func (d *download) request(e *effort) error {
	var rest minio.GetObjectOptions
	if d.at > 0 {
		rest.Set("Range", fmt.Sprintf("bytes=%d-", d.at))
	}
	if d.etag != "" {
		rest.Set("If-Match", `"`+d.etag+`"`)
	}
	ctx, cancel := context.WithCancel(d.ctx)
	return e.watch(cancel, func() error {
		body, info, _, err := d.in.core.GetObject(ctx, d.in.bucket, d.in.prefix+d.name, rest)
		if err != nil {
			cancel()
			return err
		}
		d.body, d.cancel = body, cancel
		if d.at == 0 {
			d.etag, d.size = info.ETag, info.Size
		}
		return nil
	})
}

// Read implements [io.Reader].
func (d *download) Read(b []byte) (n int, _ error) {
	if d.ended != nil {
		return 0, d.ended
	}
	e := &effort{in: d.in, operation: "read", name: d.name}
	if err := e.repeat(d.ctx, func() error {
		if d.body == nil {
			if err := d.request(e); err != nil {
				return err
			}
		}
		err := e.watch(d.cancel, func() (err error) {
			n, err = d.body.Read(b)
			return err
		})
		d.at += int64(n)
		if d.at == d.size || err == io.EOF && d.at > d.size {
			d.ended = io.EOF
			return nil
		}
		if err != nil {
			_ = d.Close() // it is broken
		}
		if n > 0 {
			return nil
		}
		return err
	}); err != nil {
		d.ended = err
	}
	return n, d.ended
}

// Close implements [io.Closer].
func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	defer d.cancel()
	body := d.body
	d.body = nil
	return body.Close()
}
