package route

import (
	"context"
	"os"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/internal/lean"
)

const (
	// MaxFrame is above the largest legal batch with its envelope.
	MaxFrame     = 33 << 20
	StreamWindow = 4 << 20
	ConnWindow   = 16 << 20
	// maxHeaders bounds the headers of an answer, and so the details of an error. It is the limit of grpc-go.
	maxHeaders = 16 << 20
	// The client pings a silent server after pingAfter, and ends the connection after a further pingTimeout.
	pingAfter, pingTimeout = 10 * time.Second, 5 * time.Second

	NoLeanVariable = "PERDURE_NO_LEAN_TRANSPORT"
)

// ReadVariables takes what the environment says.
func (c *Config) ReadVariables() error {
	text := strings.TrimSpace(os.Getenv(NoLeanVariable))
	off, err := strconv.ParseBool(text)
	if err != nil && text != "" && !c.NoLean {
		return clienterr.Refusal(clienterr.ErrInvalidArgument, nil, "%s=%s: it must be true or false", NoLeanVariable, text)
	}
	c.NoLean = c.NoLean || off
	return nil
}

// transport is a gRPC connection that connects when it is used, and again after a failure: a [lean.Client] or a [grpc.ClientConn].
type transport interface {
	grpc.ClientConnInterface
	GetState() connectivity.State
	WaitForStateChange(context.Context, connectivity.State) bool
	Connect()
	Close() error
}

// newTransport returns a transport to a server. Unless idle is 0, it disconnects after that time without calls.
// It passes the peer's limit of streams to streams.
func (r *Router) newTransport(address string, creds credentials.TransportCredentials, idle time.Duration, streams func(int)) (transport, error) {
	connect := grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: FirstPause, Multiplier: pauseGrowth, Jitter: 0.3, MaxDelay: longestPause},
		MinConnectTimeout: OpenTimeout,
	}
	// grpc-go reads an address as a part of a URL, in which some characters have a meaning.
	literal := !strings.ContainsFunc(address, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune("%?#", r) })
	if literal && !r.Config.NoLean {
		return lean.NewClient(address, lean.ClientOptions{
			Options: lean.Options{
				Append: perdurepb.Append, Unmarshal: perdurepb.Codec().Unmarshal, PingAfter: pingAfter, PingTimeout: pingTimeout,
				StreamWindow: int(r.Config.StreamWindow), ConnectionWindow: ConnWindow, MaxReceive: MaxFrame, MaxHeaderList: maxHeaders,
			},
			Dial: r.dial, Credentials: creds, Connect: connect, MaxSend: MaxFrame, IdleTimeout: idle, Streams: streams,
		}), nil
	}
	return grpc.NewClient("passthrough:///"+address,
		grpc.WithContextDialer(r.dial), grpc.WithTransportCredentials(&streamsWatch{creds, streams}), grpc.WithConnectParams(connect), grpc.WithIdleTimeout(idle),
		grpc.WithNoProxy(),
		grpc.WithDisableRetry(), // a stream is resumed above it, batches are not kept twice
		grpc.WithStaticStreamWindowSize(r.Config.StreamWindow), grpc.WithStaticConnWindowSize(ConnWindow),
		grpc.WithReadBufferSize(0),        // socket.Conn reads ahead
		grpc.WithWriteBufferSize(128<<10), // a batch of usual size in one system call
		experimental.WithBufferPool(perdurepb.Pool()),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingTimeout, PermitWithoutStream: true}),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(perdurepb.Codec()), grpc.MaxCallRecvMsgSize(MaxFrame), grpc.MaxCallSendMsgSize(MaxFrame)),
	)
}
