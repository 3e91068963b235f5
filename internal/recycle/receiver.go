package recycle

import "context"

// Receiver makes the codec of gRPC decode a frame with a batch into memory from [Take].
type Receiver struct {
	Frame  any
	Memory []byte // that has the batch of the last frame; it belongs to the caller
}

type shedKey struct{}

// AfterShed returns a context for client.Subscribe. With it, the caller promises that it reads no part of a message after
// Shed, not even an earlier result. The subscription then recycles its batches.
func AfterShed(ctx context.Context) context.Context { return context.WithValue(ctx, shedKey{}, true) }

// IsAfterShed reports whether a context comes from AfterShed.
func IsAfterShed(ctx context.Context) bool { return ctx.Value(shedKey{}) != nil }
