package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/perdure/perdure/client/backup"
)

const (
	// All parts of an upload have one size, because some stores demand that. Some allow only fewParts, and none more than mostParts.
	fewParts, mostParts = 1000, 10_000
	// A part is in memory. It grows to amplePart to stay within fewParts, and to largestPart to stay within mostParts.
	leastPart, amplePart, largestPart = 16 << 20, 64 << 20, 80 << 20
	// memoryShare divides a limit of the memory into the size to which a part may grow. A repeated part is briefly there twice.
	memoryShare = 16
	// messageParts is how many parts the messages of a file may fill. It leaves 4 % of the largest upload for all else.
	messageParts = 9600
	// smallFile is the size up to which a file does not get the memory of a whole part.
	smallFile = 1 << 20

	// abortPatience bounds the abort of an upload. Prefix.Tidy finds those that remain.
	abortPatience = 3 * time.Second
)

// Expect chooses the size of the parts for files with up to so many bytes of messages. It refuses a size that cannot fit.
// memory is the limit of the process, or 0.
func (p *Prefix) Expect(size, memory uint64) error {
	largest, advice := uint64(largestPart), "back up to a directory, or move stores to another cluster"
	if share := memory / memoryShare >> 20 << 20; memory > 0 && share < largest {
		largest, advice = max(share, leastPart), "restart the server with more memory, "+advice
	}
	if most := largest * messageParts; size > most {
		return fmt.Errorf("it has %d GiB, and a file with parts of %d MiB holds at most %d GiB; %s", size>>30, largest>>20, most>>30, advice)
	}
	size += size / 4 // the file has more than messages, and the stores may grow
	inMiB := func(parts uint64) uint64 { return (size/parts + 1<<20 - 1) >> 20 << 20 }
	if size > fewParts*uint64(p.LeastPart) {
		p.partSize = int(min(max(min(inMiB(fewParts), amplePart), inMiB(mostParts)), largest))
	}
	return nil
}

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
	sent   int64 // in these parts
	unsent []byte
}

// Write implements [io.Writer]. It blocks while it sends a part.
func (u *upload) Write(b []byte) (written int, _ error) {
	for written < len(b) {
		size := max(u.in.partSize, u.in.LeastPart)
		if len(u.unsent) == size {
			if err := u.sendPart(); err != nil {
				return written, err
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

func (u *upload) do(request func(context.Context) error) error {
	return u.in.do(u.ctx, writeFile, u.name, request)
}

func (u *upload) sendPart() error {
	core, bucket, key := u.in.core, u.in.bucket, u.in.prefix+u.name
	if len(u.parts) == mostParts {
		return u.in.failure(writeFile, u.name, fmt.Errorf("the file has outgrown its %d parts; repeat the backup, or back up to a directory", mostParts))
	}
	options := minio.PutObjectPartOptions{DisableContentSha256: true} // the signature covers the sum of the whole part
	options.Md5Base64, options.Sha256Hex = u.sums()
	failed := false
	return u.do(func(ctx context.Context) (err error) {
		if u.id == "" {
			if u.id, err = core.NewMultipartUpload(ctx, bucket, key, minio.PutObjectOptions{ServerSideEncryption: u.in.encryption}); err != nil {
				return err
			}
		}
		part, err := core.PutObjectPart(ctx, bucket, key, u.id, len(u.parts)+1, bytes.NewReader(u.unsent), int64(len(u.unsent)), options)
		if err != nil {
			failed = true
			return err
		}
		u.sent += int64(len(u.unsent))
		u.parts, u.unsent = append(u.parts, minio.CompletePart{PartNumber: part.PartNumber, ETag: part.ETag}), u.unsent[:0]
		if failed {
			u.unsent = nil // the transport may still read the body of that request
		}
		return nil
	})
}

// Commit implements [backup.Draft].
func (u *upload) Commit() error {
	defer u.drop()
	if u.id != "" {
		if err := u.sendPart(); err != nil {
			return err
		}
		return u.complete()
	}
	weak, strong := u.sums()
	return u.do(func(ctx context.Context) error {
		whole := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: u.in.encryption}
		_, err := u.in.core.PutObject(ctx, u.in.bucket, u.in.prefix+u.name, bytes.NewReader(u.unsent), int64(len(u.unsent)), weak, strong, whole)
		return err
	})
}

// complete joins the parts. If an answer is lost, the store may have done that, and then does not know the upload any more.
// The size of the object tells. Its content needs no proof here, because the writer of a backup reads each file back.
func (u *upload) complete() error {
	repeated := false
	return u.do(func(ctx context.Context) error {
		_, err := u.in.core.CompleteMultipartUpload(ctx, u.in.bucket, u.in.prefix+u.name, u.id, u.parts, minio.PutObjectOptions{})
		if repeated && minio.ToErrorResponse(err).StatusCode/100 == 4 {
			if files, _, unknown := u.in.listOnce(ctx); unknown != nil || files[u.name] == u.sent {
				err = unknown
			}
		}
		repeated = true
		if err == nil {
			u.id = ""
		}
		return err
	})
}

// Restart implements [backup.Draft].
func (u *upload) Restart() error { return u.Discard() }

// Discard implements [backup.Draft].
func (u *upload) Discard() error {
	u.drop()
	return nil
}

func (u *upload) drop() {
	id := u.id
	u.id, u.parts, u.sent, u.unsent = "", nil, 0, nil
	if id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortPatience)
	defer cancel()
	_ = u.in.abort(ctx, u.name, id) // see abortPatience
}
