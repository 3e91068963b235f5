package backups

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
)

// imitation is an object store on a network in memory.
type imitation struct {
	host    testnet.Host
	address string

	mu      sync.Mutex
	objects map[string][]byte
	uploads map[string]map[int][]byte
	begun   int                        // uploads
	rule    func(*http.Request) string // returns a way to break the request, or ""
}

func imitate(t *testing.T) *imitation {
	network := testnet.New()
	s := &imitation{host: network.Host("test"), address: network.FreeAddress(), objects: map[string][]byte{}, uploads: map[string]map[int][]byte{}}
	server, listener := &http.Server{Handler: s}, must(network.Host("store").Listen(s.address))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return s
}

// open returns a place whose states need several parts.
func (s *imitation) open(t *testing.T, environ ...string) *Place {
	environ = append(environ, "AWS_ENDPOINT_URL=http://"+s.address, "AWS_REGION=here", "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=key")
	p := must(Open("s3://pail/shop", environ))
	p.bucket().Dial, p.bucket().LeastPart = s.host.DialContext, 4096
	p.SetPatience(Patience, nil)
	t.Cleanup(p.Close)
	return p
}

func (s *imitation) set(rule func(*http.Request) string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rule = rule
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
}

// ServeHTTP implements [http.Handler]. Before a cut answer or silence, the request takes effect.
func (s *imitation) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	way, answer := "", httptest.NewRecorder()
	s.mu.Lock()
	if s.rule != nil {
		way = s.rule(r)
	}
	switch way {
	case "503":
		refuse(answer, http.StatusServiceUnavailable, "SlowDown")
	case "403":
		refuse(answer, http.StatusForbidden, "AccessDenied")
	case "404":
		answer.WriteHeader(http.StatusNotFound)
	case "NoSuchKey":
		refuse(answer, http.StatusNotFound, way)
	default:
		s.serve(answer, r, body)
	}
	s.mu.Unlock()
	size := answer.Body.Len()
	maps.Copy(w.Header(), answer.Header())
	w.Header().Set("Content-Length", strconv.Itoa(size))
	w.WriteHeader(answer.Code)
	if way != "cut" && way != "silence" {
		_, _ = answer.Body.WriteTo(w)
		return
	}
	if size > 1 {
		_, _ = w.Write(answer.Body.Next(size / 2))
		_ = http.NewResponseController(w).Flush()
	}
	if way == "silence" {
		<-r.Context().Done()
	}
	panic(http.ErrAbortHandler)
}

func (s *imitation) serve(w http.ResponseWriter, r *http.Request, body []byte) {
	key, query := strings.TrimPrefix(r.URL.Path, "/pail/"), r.URL.Query()
	id := query.Get("uploadId")
	w.Header().Set("ETag", `"tag"`)
	switch {
	case query.Has("uploads") && r.Method == http.MethodGet:
		fmt.Fprint(w, "<ListMultipartUploadsResult/>")
	case query.Has("uploads"):
		s.begun++
		s.uploads[strconv.Itoa(s.begun)] = map[int][]byte{}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%d</UploadId></InitiateMultipartUploadResult>", s.begun)
	case id != "" && s.uploads[id] == nil:
		refuse(w, http.StatusNotFound, "NoSuchUpload")
	case id != "" && r.Method == http.MethodPut:
		s.uploads[id][must(strconv.Atoi(query.Get("partNumber")))] = body
	case id != "" && r.Method == http.MethodPost:
		s.objects[key] = nil
		for i := range len(s.uploads[id]) {
			s.objects[key] = append(s.objects[key], s.uploads[id][i+1]...)
		}
		delete(s.uploads, id)
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>pail</Bucket></CompleteMultipartUploadResult>")
	case id != "":
		delete(s.uploads, id)
		w.WriteHeader(http.StatusNoContent)
	case key == "":
		s.list(w, query.Get("prefix"))
	case r.Method == http.MethodPut:
		s.objects[key] = body
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case s.objects[key] == nil:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	default:
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(s.objects[key]))
	}
}

func (s *imitation) list(w io.Writer, prefix string) {
	var rows []string
	for _, key := range slices.Sorted(maps.Keys(s.objects)) {
		rest, within := strings.CutPrefix(key, prefix)
		if folder, _, below := strings.Cut(rest, "/"); within && below {
			rows = append(rows, "<CommonPrefixes><Prefix>"+prefix+folder+"/</Prefix></CommonPrefixes>")
		} else if within {
			rows = append(rows, fmt.Sprintf("<Contents><Key>%s</Key><Size>%d</Size></Contents>", key, len(s.objects[key])))
		}
	}
	fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", strings.Join(slices.Compact(rows), ""))
}
