package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
)

// An object store is often busy or away for some seconds, and a backup may have taken hours by then. So each operation, with the
// whole of its answer, is repeated until it has made no progress for the patience. The library repeats nothing.
//
// For example, with five minutes, a part meets SlowDown for one minute, and then a connection that is silent for another. It is
// sent again, and the next part has five minutes of its own.

const (
	// defaultPatience suits a caller that only looks at the bucket.
	defaultPatience = 20 * time.Second
	// silence is how long a connection may carry nothing while a request needs it.
	silence = time.Minute

	firstPause, lastPause = 100 * time.Millisecond, 10 * time.Second
	// doubts is how often a request is sent before a doubtful refusal counts.
	doubts = 3
	// The caller hears of a wait after tellAfter, and then once in tellEvery.
	tellAfter, tellEvery = 2 * time.Second, 30 * time.Second
)

// ErrAway means that the store has used up the patience. Requests for other files would wait as long.
var ErrAway = errors.New("gave up")

var errSilent = errors.New("the connection is silent")

// SetPatience sets how long an operation may make no progress, for all prefixes that come from the same Open. waiting, unless
// it is nil, hears why an operation waits. No operation may run meanwhile.
func (p *Prefix) SetPatience(patience time.Duration, waiting func(cause error)) {
	p.patience, p.waiting = patience, waiting
}

// effort is one operation with its repetitions. The caller's goroutine owns it, and lends it to the watcher during a try.
type effort struct {
	in              *Prefix
	operation, name string
	stuck           time.Time // since when it has made no progress; zero before the first failure
	told            time.Time
}

// do repeats a request. The context of each try ends with it.
func (p *Prefix) do(ctx context.Context, operation, name string, request func(context.Context) error) error {
	e := &effort{in: p, operation: operation, name: name}
	return e.repeat(ctx, func() error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return e.watch(cancel, func() error { return request(ctx) })
	})
}

// repeat calls try until it succeeds, the store refuses it, or the patience ends.
func (e *effort) repeat(ctx context.Context, try func() error) error {
	refusals := 0
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		err := try()
		if err == nil {
			e.in.answered.Store(true)
			return nil
		}
		failure := e.in.failure(e.operation, e.name, err)
		if e.stuck.IsZero() {
			e.stuck = time.Now()
		}
		left := e.in.patience - time.Since(e.stuck)
		switch {
		case ctx.Err() != nil:
			return failure
		case !e.mayPass(err):
			refusals++
			if refusals == doubts || left <= 0 || !doubtful(err) {
				return failure
			}
		case left > 0:
			e.tell(e.stuck, err)
		case minio.ToErrorResponse(err).StatusCode == http.StatusInternalServerError: // it may concern one object, for ever
			return failure
		default:
			return fmt.Errorf("%w; %w after %v", failure, ErrAway, e.in.patience)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), failure)
		case <-time.After(min(left, pause/2+rand.N(pause/2))):
		}
	}
}

// watch runs a try, and interrupts it if the connections carry nothing for too long.
func (e *effort) watch(interrupt func(), try func() error) error {
	began, limit := time.Now(), e.in.patience
	if !e.stuck.IsZero() {
		limit = max(limit-began.Sub(e.stuck), time.Second) // the last try needs a chance too
	}
	ended, silent := make(chan struct{}), make(chan bool)
	go func() {
		for {
			select {
			case <-ended:
				silent <- false
				return
			case <-time.After(time.Second / 2):
			}
			since := began
			if moved := e.in.moved.Load(); moved != nil && moved.After(since) {
				since = *moved
			}
			if time.Since(since) < min(limit, silence) {
				e.tell(since, errSilent)
				continue
			}
			if e.stuck.IsZero() {
				e.stuck = since
			}
			interrupt()
			silent <- true
			return
		}
	}()
	err := try()
	close(ended)
	if interrupted := <-silent; interrupted && err != nil {
		return errSilent
	}
	return err
}

func (e *effort) tell(since time.Time, cause error) {
	if e.in.waiting != nil && time.Since(since) >= tellAfter && time.Since(e.told) >= tellEvery {
		e.told = time.Now()
		e.in.waiting(e.in.failure(e.operation, e.name, cause))
	}
}

// busyCodes ask for a repetition, whatever their status is.
var busyCodes = []string{
	"RequestError", "RequestTimeout", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled",
	"InternalError", "ServiceUnavailable", "SlowDown", "SlowDownRead", "SlowDownWrite", "OperationAborted", "IncompleteBody",
}

// mayPass reports whether time may cure an error.
func (e *effort) mayPass(err error) bool {
	answer, answered := errors.AsType[minio.ErrorResponse](err)
	switch status := answer.StatusCode; {
	case errors.Is(err, errNoRole), answer.Code == minio.NoSuchBucket && e.operation != listUploads, answer.Code == minio.NoSuchKey && e.operation == writeFile:
		return e.in.answered.Load() // then the settings are right; the library also gives these codes to the 404 of a proxy
	case !answered:
		return !errors.As(err, new(*tls.CertificateVerificationError)) && !errors.Is(err, http.ErrSchemeMismatch)
	case status == http.StatusNotImplemented, status == http.StatusInsufficientStorage:
		return false
	default:
		return status >= 499 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || slices.Contains(busyCodes, answer.Code)
	}
}

// doubtful reports whether the next request may get another answer than a refusal. A proxy may have sent a 404, or the
// library may now have the right region or new credentials.
func doubtful(err error) bool {
	answer := minio.ToErrorResponse(err)
	return answer.StatusCode == http.StatusNotFound || answer.StatusCode == http.StatusOK || answer.Region != "" || answer.Code == "ExpiredToken"
}
