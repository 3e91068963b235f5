package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/perdure/perdure/client/backup"
)

const (
	// An upload has at most 10,000 parts. The first smallParts hold 78 GiB. The others are largeFactor times as large, so
	// the largest file has about 700 GiB.
	partSize    = 16 << 20
	smallParts  = 5000
	largeFactor = 8
	// smallFile is the size up to which a file does not get the memory of a whole part.
	smallFile = 1 << 20

	// abortPatience bounds the abort of an upload. Prefix.Tidy finds those that remain.
	abortPatience = 3 * time.Second
)

// Create implements [backup.Folder]. It sends nothing until a part is full, or the file is committed.
func (p *Prefix) Create(ctx context.Context, name string) (backup.Draft, error) {
	return &upload{ctx: ctx, in: p, name: name}, nil
}

// upload is a file that is being written. A file of up to one part takes one request.
type upload struct {
	ctx  context.Context
	in   *Prefix
	name string

	id     string // of the upload in parts, if one has begun
	parts  []minio.CompletePart
	unsent []byte
}

// Write implements [io.Writer]. It blocks while it sends a part.
func (u *upload) Write(b []byte) (written int, _ error) {
	for written < len(b) {
		size := u.in.partSize
		if len(u.parts) >= smallParts {
			size *= largeFactor
		}
		if len(u.unsent) == size {
			if err := u.sendPart(); err != nil {
				return written, u.in.failure("write", u.name, err)
			}
			continue
		}
		n := min(len(b)-written, size-len(u.unsent))
		if len(u.unsent)+n > smallFile {
			u.unsent = slices.Grow(u.unsent, size-len(u.unsent))
		}
		u.unsent = append(u.unsent, b[written:written+n]...)
		written += n
	}
	return written, nil
}

// sums returns the sums by which the store checks the unsent bytes. A bucket with object lock demands the MD5.
func (u *upload) sums() (md5Base64, sha256Hex string) {
	weak, strong := md5.Sum(u.unsent), sha256.Sum256(u.unsent)
	return base64.StdEncoding.EncodeToString(weak[:]), hex.EncodeToString(strong[:])
}

func (u *upload) sendPart() (err error) {
	core, bucket, key := u.in.core, u.in.bucket, u.in.prefix+u.name
	if u.id == "" {
		if u.id, err = core.NewMultipartUpload(u.ctx, bucket, key, minio.PutObjectOptions{}); err != nil {
			return err
		}
	}
	options := minio.PutObjectPartOptions{DisableContentSha256: true} // the signature covers the sum of the whole part
	options.Md5Base64, options.Sha256Hex = u.sums()
	part, err := core.PutObjectPart(u.ctx, bucket, key, u.id, len(u.parts)+1, bytes.NewReader(u.unsent), int64(len(u.unsent)), options)
	if err != nil {
		return err
	}
	u.parts, u.unsent = append(u.parts, minio.CompletePart{PartNumber: part.PartNumber, ETag: part.ETag}), u.unsent[:0]
	return nil
}

// Commit implements [backup.Draft].
func (u *upload) Commit() (err error) {
	core, bucket, key := u.in.core, u.in.bucket, u.in.prefix+u.name
	if u.id == "" {
		weak, strong := u.sums()
		whole := minio.PutObjectOptions{DisableContentSha256: true}
		_, err = core.PutObject(u.ctx, bucket, key, bytes.NewReader(u.unsent), int64(len(u.unsent)), weak, strong, whole)
	} else if err = u.sendPart(); err == nil {
		if _, err = core.CompleteMultipartUpload(u.ctx, bucket, key, u.id, u.parts, minio.PutObjectOptions{}); err == nil {
			u.id = ""
		}
	}
	return errors.Join(u.in.failure("write", u.name, err), u.Discard())
}

// Restart implements [backup.Draft].
func (u *upload) Restart() error { return u.Discard() }

// Discard implements [backup.Draft].
func (u *upload) Discard() error {
	id := u.id
	u.id, u.parts, u.unsent = "", nil, nil
	if id == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortPatience)
	defer cancel()
	return u.in.abort(ctx, u.name, id)
}
