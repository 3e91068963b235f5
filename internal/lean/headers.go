package lean

import (
	"context"
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// This file translates between the headers of HTTP/2 and the metadata, timeouts and statuses of gRPC.

const (
	grpcType      = "application/grpc"
	detailsHeader = "grpc-status-details-bin"
)

func isGRPC(contentType string) bool {
	rest, ok := strings.CutPrefix(contentType, grpcType)
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

// reserved reports whether only the transport may send a header.
func reserved(name string) bool {
	switch name {
	case "content-type", "user-agent", "te", "grpc-encoding", "grpc-message", "grpc-message-type", "grpc-status", "grpc-timeout":
		return true
	}
	return strings.HasPrefix(name, ":")
}

func isBinary(name string) bool { return strings.HasSuffix(name, "-bin") }

func field(name, value string) hpack.HeaderField { return hpack.HeaderField{Name: name, Value: value} }

// valueOf returns the first value of a header, or "".
func valueOf(fields []hpack.HeaderField, name string) string {
	for _, f := range fields {
		if f.Name == name {
			return f.Value
		}
	}
	return ""
}

// checkMetadata returns an error if md cannot be sent.
func checkMetadata(md metadata.MD) error {
	for name, values := range md {
		if reserved(name) {
			continue
		}
		if name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" {
			return status.Errorf(codes.Internal, "the name of header %q is empty, or has illegal characters", name)
		}
		for _, v := range values {
			if !isBinary(name) && strings.ContainsFunc(v, func(r rune) bool { return r < ' ' || r > '~' }) {
				return status.Errorf(codes.Internal, "header %q has a value with characters that are not printable ASCII", name)
			}
		}
	}
	return nil
}

func appendMetadata(fields []hpack.HeaderField, md metadata.MD) []hpack.HeaderField {
	for name, values := range md {
		if reserved(name) {
			continue
		}
		for _, v := range values {
			if isBinary(name) {
				v = base64.RawStdEncoding.EncodeToString([]byte(v))
			}
			fields = append(fields, field(name, v))
		}
	}
	return fields
}

// metadataOf returns the headers that a program sees.
func metadataOf(fields []hpack.HeaderField) (metadata.MD, error) {
	md := metadata.MD{} // most fields are reserved, and a stream keeps the map
	for _, f := range fields {
		switch {
		case reserved(f.Name) && f.Name != ":authority" && f.Name != "user-agent" && f.Name != "content-type":
			continue
		case isBinary(f.Name):
			b, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(f.Value, "="))
			if err != nil {
				return nil, status.Errorf(codes.Internal, "header %q is not in base64: %v", f.Name, err)
			}
			f.Value = string(b)
		}
		md[f.Name] = append(md[f.Name], f.Value)
	}
	return md, nil
}

// A timeout has at most eight digits, and the letter of its unit.
const (
	timeoutLetters = "numSMH"
	mostTimeout    = 99_999_999
)

var timeoutUnits = [...]time.Duration{time.Nanosecond, time.Microsecond, time.Millisecond, time.Second, time.Minute, time.Hour}

// formatTimeout rounds a positive duration up, so that the server never gives up before the client.
func formatTimeout(d time.Duration) string {
	for i := 0; ; i++ {
		if n := (d-1)/timeoutUnits[i] + 1; n <= mostTimeout {
			return strconv.Itoa(int(n)) + timeoutLetters[i:i+1]
		}
	}
}

func parseTimeout(text string) (time.Duration, bool) {
	if len(text) < 2 || len(text) > 9 {
		return 0, false
	}
	unit := strings.IndexByte(timeoutLetters, text[len(text)-1])
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 32)
	if err != nil || unit < 0 {
		return 0, false
	}
	return min(time.Duration(n), math.MaxInt64/timeoutUnits[unit]) * timeoutUnits[unit], true
}

// responseFields does not repeat the content type of the request, whose length the client chooses.
func responseFields(httpStatus string) []hpack.HeaderField {
	return append(make([]hpack.HeaderField, 0, 4), field(":status", httpStatus), field("content-type", grpcType))
}

func appendStatus(fields []hpack.HeaderField, st *status.Status) []hpack.HeaderField {
	var text []byte
	for _, b := range []byte(strings.ToValidUTF8(st.Message(), "\uFFFD")) {
		if b < ' ' || b > '~' || b == '%' {
			text = fmt.Appendf(text, "%%%02X", b)
		} else {
			text = append(text, b)
		}
	}
	fields = append(fields, field("grpc-status", strconv.Itoa(int(st.Code()))), field("grpc-message", string(text)))
	if p := st.Proto(); len(p.GetDetails()) > 0 {
		if details, err := proto.Marshal(p); err == nil { // otherwise the code and the text must do
			fields = append(fields, field(detailsHeader, base64.RawStdEncoding.EncodeToString(details)))
		}
	}
	return fields
}

// statusOf returns the error that trailers report, or nil. md is their metadata.
func statusOf(fields []hpack.HeaderField, md metadata.MD) error {
	code, err := strconv.ParseInt(valueOf(fields, "grpc-status"), 10, 32)
	if err != nil {
		return status.Errorf(codes.Unknown, "the trailers have no valid status: %v", err)
	}
	text := valueOf(fields, "grpc-message")
	if plain, err := url.PathUnescape(text); err == nil {
		text = plain
	}
	st := status.New(codes.Code(code), text)
	if details := md[detailsHeader]; len(details) == 1 {
		switch whole := st.Proto(); {
		case proto.Unmarshal([]byte(details[0]), whole) != nil:
		case int64(whole.GetCode()) != code:
			return status.Errorf(codes.Internal, "the trailers have the status %v, but details of another one", st.Code())
		default:
			return status.ErrorProto(whole)
		}
	}
	return st.Err()
}

// foreignStatus returns the error for an answer that is not of gRPC, such as that of a proxy.
func foreignStatus(httpStatus int, contentType string) error {
	code := codes.Unknown
	switch httpStatus {
	case 0, http.StatusBadRequest:
		code = codes.Internal
	case http.StatusUnauthorized:
		code = codes.Unauthenticated
	case http.StatusForbidden:
		code = codes.PermissionDenied
	case http.StatusNotFound:
		code = codes.Unimplemented
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		code = codes.Unavailable
	}
	return status.Errorf(code, "the answer is not of gRPC: it has the HTTP status %d and the content type %q", httpStatus, contentType)
}

// resetStatus returns the error of a stream that the peer has reset.
func resetStatus(ctx context.Context, reason http2.ErrCode) error {
	code := codes.Internal
	switch reason {
	case http2.ErrCodeRefusedStream:
		code = codes.Unavailable
	case http2.ErrCodeFlowControl, http2.ErrCodeEnhanceYourCalm:
		code = codes.ResourceExhausted
	case http2.ErrCodeInadequateSecurity:
		code = codes.PermissionDenied
	case http2.ErrCodeCancel:
		code = codes.Canceled
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
			code = codes.DeadlineExceeded
		}
	}
	return status.Errorf(code, "the peer has reset the stream (%v)", reason)
}
