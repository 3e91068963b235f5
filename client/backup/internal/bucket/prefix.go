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
	prefix   string // empty, or it ends with a slash
	partSize int    // 0: the least one
}

// String returns the address.
func (p *Prefix) String() string { return strings.TrimSuffix(Scheme+p.bucket+"/"+p.prefix, "/") }

// Close closes the idle connections of all prefixes that come from the same Open.
func (p *Prefix) Close() { p.transport.CloseIdleConnections() }

// Folder returns a folder within p. It exists as soon as it has a file.
func (p *Prefix) Folder(name string) backup.Folder {
	return &Prefix{store: p.store, prefix: p.prefix + name + "/"}
}

// UsedOnce tells package backup that each backup gets a new folder.
func (p *Prefix) UsedOnce() {}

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
	err = p.do(ctx, "list", "", func(ctx context.Context) (err error) {
		files, folders, err = p.listOnce(ctx)
		return err
	})
	return files, folders, err
}

func (p *Prefix) listOnce(ctx context.Context) (files map[string]int64, folders []string, err error) {
	files = map[string]int64{}
	for o := range p.core.ListObjectsIter(ctx, p.bucket, minio.ListObjectsOptions{Prefix: p.prefix}) {
		if o.Err != nil {
			return nil, nil, o.Err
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
		return nil, nil, err
	}
	return files, folders, nil
}

// Remove implements [backup.Folder].
func (p *Prefix) Remove(ctx context.Context, name string) error {
	err := p.do(ctx, deleteFile, name, func(ctx context.Context) error {
		return p.core.RemoveObject(ctx, p.bucket, p.prefix+name, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Tidy aborts the unfinished uploads in some folders within p. No list of files shows them, but they take room.
func (p *Prefix) Tidy(ctx context.Context, chosen func(folder string) bool) error {
	for key, id := "", ""; ; {
		var page minio.ListMultipartUploadsResult
		if err := p.do(ctx, listUploads, "", func(ctx context.Context) (err error) {
			page, err = p.core.ListMultipartUploads(ctx, p.bucket, p.prefix, key, id, "", 1000)
			if len(page.CommonPrefixes) > 0 { // rclone splits names at an empty delimiter, so it gets one that no backup has
				page, err = p.core.ListMultipartUploads(ctx, p.bucket, p.prefix, key, id, "|", 1000)
			}
			return unlessNoUpload(err) // rclone answers so while it has none
		}); err != nil {
			return err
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
	return p.do(ctx, "abort the upload of", name, func(ctx context.Context) error {
		return unlessNoUpload(p.core.AbortMultipartUpload(ctx, p.bucket, p.prefix+name, upload))
	})
}

func unlessNoUpload(err error) error {
	if minio.ToErrorResponse(err).Code == minio.NoSuchUpload {
		return nil
	}
	return err
}

// The operations whose errors have meanings of their own.
const (
	openFile    = "open"
	writeFile   = "write"
	deleteFile  = "delete"
	listUploads = "list the uploads of"
)

// denied is the text of an [fs.ErrPermission].
type denied string

func (d denied) Error() string { return string(d) }
func (d denied) Unwrap() error { return fs.ErrPermission }

// failure returns the error of an operation on a file, or on p itself. It returns nil if err is nil.
func (p *Prefix) failure(operation, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: operation, Path: strings.TrimSuffix(p.String()+"/"+name, "/"), Err: p.explain(operation, err)}
}

// explain adds the cause and the remedy to an error of the library.
func (s *store) explain(operation string, err error) error {
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	switch answer.Code {
	case "":
	case minio.NoSuchKey:
		if operation == openFile || operation == deleteFile {
			return fs.ErrNotExist
		}
		return fmt.Errorf("%s answers 404 Not Found", s.endpoint) // a backup whose list fails must not seem absent
	case minio.NoSuchBucket:
		return fmt.Errorf("the bucket %s does not exist at %s; create it, or correct its name", s.bucket, s.endpoint)
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken", "ExpiredToken":
		return fmt.Errorf("%s does not accept the credentials (%s); check %s", s.endpoint, answer.Code, s.source)
	case minio.AccessDenied:
		text := fmt.Sprintf("%s denies access; check %s, and what these credentials may do in the bucket", s.endpoint, s.source)
		if operation == writeFile {
			text += "; if its policy demands encryption, set AWS_SERVER_SIDE_ENCRYPTION to that kind"
		}
		return denied(text)
	case "AuthorizationHeaderMalformed", "PermanentRedirect", "InvalidRegion":
		return fmt.Errorf("%s answers %s; check AWS_REGION: %w", s.endpoint, answer.Code, err)
	default:
		return fmt.Errorf("%s answers %s: %w", s.endpoint, answer.Code, err)
	}
	request, sent := errors.AsType[*url.Error](err)
	switch {
	case errors.Is(err, errSilent):
		return fmt.Errorf("%s does not answer: %w", s.endpoint, err)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF): // a reader of state files would take that for a short file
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
