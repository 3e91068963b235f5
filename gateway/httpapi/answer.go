package httpapi

import (
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/internal/usertext"
)

// linesType is the media type of an answer with progress.
const linesType = "application/x-ndjson"

// nothing is the answer {}.
type nothing = struct{}

// listing is the end of an answer with a page of a list.
type listing struct {
	Total    int      `json:"total"`
	Warnings []string `json:"warnings"` // about parts of the list that are missing
}

// pageOf returns the part of a list that the parameters offset and limit select.
func pageOf[T any](c *call, list []T) []T {
	list = list[min(httpjson.Value[int](c.Params, "offset"), len(list)):]
	return httpjson.ListOf(list[:min(c.Limit(), len(list))])
}

// writeLine sends a line of an answer with progress.
func writeLine(w http.ResponseWriter, line []byte) error {
	w.Header().Set("Content-Type", linesType)
	return httpjson.Send(w, usertext.Harmless(line))
}

// progress says how far a long action has come.
type progress struct {
	Cluster       string `json:"cluster,omitempty"`
	Bytes         uint64 `json:"bytes,omitempty"`
	Messages      uint64 `json:"messages,omitempty"`
	TotalMessages uint64 `json:"total_messages,omitempty"`
}

// progressLines reports progress to a caller who has asked for it. The lines also keep browsers and
// proxies from giving up.
type progressLines struct {
	now    atomic.Pointer[progress]
	wanted bool
	begun  bool // a line was sent; read it only after stop
}

func (l *progressLines) set(p progress) { l.now.Store(&p) }

// start sends lines until the caller calls stop. If a write fails, the server ends the request's context.
func (l *progressLines) start(w http.ResponseWriter) (stop func()) {
	l.wanted = true
	l.set(progress{})
	done := make(chan struct{})
	var sender sync.WaitGroup
	sender.Go(func() {
		tick := time.NewTicker(progressEvery)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			l.begun = true
			if line, err := json.Marshal(map[string]*progress{"progress": l.now.Load()}); err != nil || writeLine(w, line) != nil {
				return
			}
		}
	})
	return func() {
		close(done)
		sender.Wait()
	}
}
