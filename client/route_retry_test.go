package client_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// retryable returns an error that a server marks as temporary.
func retryable(reason perdurepb.Reason) error {
	s, err := status.New(codes.DataLoss, "test").WithDetails(&perdurepb.Error{Reason: reason, Message: "test", Retryable: true})
	if err != nil {
		return err
	}
	return s.Err()
}

// wantFinal fails unless err has a reason, and tells the program not to try again.
func wantFinal(t *testing.T, err error, reason perdurepb.Reason) {
	t.Helper()
	var e *client.Error
	if !errors.As(err, &e) || "REASON_"+e.Reason != reason.String() || e.Retryable || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the error is %v, want a final %v", err, reason)
	}
}

// A stream that opens, and then always fails by a fault of the server, ends although the client retries for ever.
func TestStreamsEndAtLastingFaults(t *testing.T) {
	for _, reason := range []perdurepb.Reason{perdurepb.Reason_REASON_CORRUPT, perdurepb.Reason_REASON_INTERNAL} {
		for _, name := range []string{"subscription", "take", "watch", "browse"} {
			t.Run(reason.String()+"/"+name, func(t *testing.T) {
				inStreamRig(t, streamKinds()[name], func(r *streamRig) {
					r.w.with(func() {
						r.serve = func(stream grpc.ServerStream) error {
							if err := stream.SendMsg(r.opened); err != nil {
								return err
							}
							return retryable(reason)
						}
					})
					r.connect().begin()
					wantFinal(r.t, <-r.ended, reason)
				})
			})
		}
	}
}

// A server opens the stream, and then always waits for the repair of a message.
func TestRetryDurationEndsAStreamThatGetsNowhere(t *testing.T) {
	inStreamRig(t, streamKinds()["browse"], func(r *streamRig) {
		r.w.with(func() {
			r.serve = func(stream grpc.ServerStream) error {
				return cmp.Or(stream.SendMsg(r.opened), retryable(perdurepb.Reason_REASON_OVERLOADED))
			}
		})
		r.connect(client.WithRetry(3 * time.Second)).begin()
		r.wantEnd(client.ErrTimeout)
	})
}

func TestStreamEndsIfItCannotReopenForAFault(t *testing.T) {
	inStreamRig(t, streamKinds()["subscription"], func(r *streamRig) {
		r.connect().begin()
		r.refuse(perdurepb.Reason_REASON_INTERNAL)
		r.end(perdurepb.Reason_REASON_STOPPING, "")
		wantFinal(r.t, <-r.ended, perdurepb.Reason_REASON_INTERNAL)
	})
}

func TestStreamOutlastsRareFaults(t *testing.T) {
	inStreamRig(t, streamKinds()["subscription"], func(r *streamRig) {
		r.connect().begin()
		for range 7 {
			pass(time.Minute)
			r.end(perdurepb.Reason_REASON_INTERNAL, "")
		}
		r.wantOpen("s1")
	})
}

// Each try of a save gets some frames, which must not restart the retry duration for ever.
func TestSaveThatAlwaysFailsHalfwayEnds(t *testing.T) {
	for reason, retry := range map[perdurepb.Reason]time.Duration{
		perdurepb.Reason_REASON_CLIENT_TIMEOUT: 3 * time.Second,
		perdurepb.Reason_REASON_CORRUPT:        client.RetryForever,
	} {
		inWorld(t, func(t *testing.T, w *world) {
			c := w.connect(client.WithRetry(retry))
			defer closeAll(t, c)
			w.onState = func(_ string, call any) error {
				if err := call.(saveStream).Send(&perdurepb.SaveClusterResponse{Chunk: []byte("half")}); err != nil {
					return err
				}
				return retryable(reason)
			}
			w.lead("s3") // the others answer first
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			_, err := admin.New(c).SaveCluster(ctx, "main", admin.SaveRequest{Out: func() (io.Writer, error) { return io.Discard, nil }})
			if ctx.Err() != nil || err == nil || !strings.Contains(err.Error(), strings.TrimPrefix(reason.String(), "REASON_")) {
				t.Errorf("%v: %v", reason, err)
			}
		})
	}
}
