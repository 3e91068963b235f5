package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/perdure/perdure/client/backup"
)

// Prefix is a folder in a bucket. It implements [backup.Folder]. Its methods may be called concurrently.
type Prefix struct {
	*store
	prefix string // empty, or it ends with a slash
}

// String returns the address.
func (p *Prefix) String() string { return strings.TrimSuffix(Scheme+p.bucket+"/"+p.prefix, "/") }

// Close closes the idle connections of all prefixes that come from the same Open.
func (p *Prefix) Close() { p.transport.CloseIdleConnections() }

// Folder returns a folder within p. It exists as soon as it has a file.
func (p *Prefix) Folder(name string) backup.Folder { return &Prefix{p.store, p.prefix + name + "/"} }

// Files implements [backup.Folder].
func (p *Prefix) Files(ctx context.Context) (map[string]int64, error) {
	files, _, err := p.list(ctx)
	return files, err
}

// Folders returns the names of the folders within p.
func (p *Prefix) Folders(ctx context.Context) ([]string, error) {
	_, folders, err := p.list(ctx)
	return folders, err
}

func (p *Prefix) list(ctx context.Context) (files map[string]int64, folders []string, err error) {
	files = map[string]int64{}
	for o := range p.core.ListObjectsIter(ctx, p.bucket, minio.ListObjectsOptions{Prefix: p.prefix}) {
		if o.Err != nil {
			return nil, nil, p.failure("list", "", o.Err)
		}
		name, folder := strings.CutSuffix(strings.TrimPrefix(o.Key, p.prefix), "/")
		switch {
		case name == "": // some tools store an object for the folder itself
		case folder:
			folders = append(folders, name)
		default:
			files[name] = o.Size
		}
	}
	if err := ctx.Err(); err != nil { // the library then ends the list without an error
		return nil, nil, p.failure("list", "", err)
	}
	return files, folders, nil
}

// Remove implements [backup.Folder].
func (p *Prefix) Remove(ctx context.Context, name string) error {
	err := p.failure("delete", name, p.core.RemoveObject(ctx, p.bucket, p.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Tidy aborts the unfinished uploads in some folders within p. No list of files shows them, but they take room.
func (p *Prefix) Tidy(ctx context.Context, chosen func(folder string) bool) error {
	for key, id := "", ""; ; {
		page, err := p.core.ListMultipartUploads(ctx, p.bucket, p.prefix, key, id, "", 1000)
		if err != nil {
			return p.failure("list the uploads of", "", err)
		}
		for _, u := range page.Uploads {
			name, within := strings.CutPrefix(u.Key, p.prefix)
			if folder, _, ok := strings.Cut(name, "/"); within && ok && chosen(folder) {
				if err := p.abort(ctx, name, u.UploadID); err != nil {
					return err
				}
			}
		}
		if !page.IsTruncated || key == page.NextKeyMarker && id == page.NextUploadIDMarker {
			return nil
		}
		key, id = page.NextKeyMarker, page.NextUploadIDMarker
	}
}

func (p *Prefix) abort(ctx context.Context, name, upload string) error {
	err := p.core.AbortMultipartUpload(ctx, p.bucket, p.prefix+name, upload)
	if minio.ToErrorResponse(err).Code == minio.NoSuchUpload {
		return nil
	}
	return p.failure("abort the upload of", name, err)
}

// Open implements [backup.Folder]. If the connection breaks, the reader continues on another.
func (p *Prefix) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	body, info, _, err := p.core.GetObject(ctx, p.bucket, p.prefix+name, minio.GetObjectOptions{})
	if err != nil {
		return nil, p.failure("open", name, err)
	}
	return &download{ReadCloser: body, ctx: ctx, in: p, name: name, etag: info.ETag}, nil
}

// download reads an object.
type download struct {
	io.ReadCloser // the body of the present request

	ctx        context.Context
	in         *Prefix
	name, etag string
	at         int64
}

// Read implements [io.Reader].
func (d *download) Read(b []byte) (int, error) {
	for broken := 1; ; broken++ {
		n, err := d.ReadCloser.Read(b)
		d.at += int64(n)
		switch {
		case err == nil || errors.Is(err, io.EOF):
			return n, err
		case n > 0:
			return n, nil // the body repeats its error
		case broken < attempts && d.ctx.Err() == nil:
			err = d.resume()
		}
		if err != nil {
			return 0, d.in.failure("read", d.name, err)
		}
	}
}

// resume asks for the rest of the same object.
func (d *download) resume() error {
	var rest minio.GetObjectOptions
	if d.at > 0 {
		rest.Set("Range", fmt.Sprintf("bytes=%d-", d.at))
	}
	if d.etag != "" {
		rest.Set("If-Match", `"`+d.etag+`"`)
	}
	body, _, _, err := d.in.core.GetObject(d.ctx, d.in.bucket, d.in.prefix+d.name, rest)
	if err == nil {
		_ = d.ReadCloser.Close() // it is broken
		d.ReadCloser = body
	}
	return err
}

// failure returns the error of an operation on a file, or on p itself. It returns nil if err is nil.
func (p *Prefix) failure(operation, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: operation, Path: strings.TrimSuffix(p.String()+"/"+name, "/"), Err: p.explain(err)}
}

// explain adds the cause and the remedy to an error of the library.
func (s *store) explain(err error) error {
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	switch answer.Code {
	case "":
	case minio.NoSuchKey:
		return fs.ErrNotExist
	case minio.NoSuchBucket:
		return fmt.Errorf("the bucket %s does not exist at %s; create it, or correct its name", s.bucket, s.endpoint)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		return fmt.Errorf("%s does not accept the credentials (%s); check %s", s.endpoint, answer.Code, s.source)
	case minio.AccessDenied:
		return fmt.Errorf("%s denies access; check %s, and what these credentials may do in the bucket", s.endpoint, s.source)
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion":
		return fmt.Errorf("%s answers %s; check AWS_REGION: %w", s.endpoint, answer.Code, err)
	default:
		return fmt.Errorf("%s answers %s: %w", s.endpoint, answer.Code, err)
	}
	request, sent := errors.AsType[*url.Error](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF): // a reader of state files would take that for a short file
		return fmt.Errorf("the connection to %s broke", s.endpoint)
	case errors.As(err, new(*tls.CertificateVerificationError)) && sent:
		return fmt.Errorf("the certificate of %s is not accepted; give its CA in AWS_CA_BUNDLE: %w", s.endpoint, request.Err)
	case sent && !errors.Is(err, context.Canceled):
		if at, invalid := url.Parse(request.URL); invalid == nil {
			return fmt.Errorf("%s://%s does not answer: %s", at.Scheme, at.Host, request.Err.Error())
		}
	}
	return err
}
