package bucket

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var keys = []string{"AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=hidden"}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// serve returns a prefix in a store on loopback.
func serve(t *testing.T, handle http.HandlerFunc, environ ...string) *Prefix {
	s := httptest.NewServer(handle)
	t.Cleanup(s.Close)
	p := must(Open("s3://pail/a/b/", append([]string{"AWS_ENDPOINT_URL=" + s.URL, "AWS_REGION=here"}, environ...)))
	t.Cleanup(p.Close)
	return p
}

func file(t *testing.T, text []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Open sends no request.
func TestOpenRefuses(t *testing.T) {
	for _, tc := range []struct{ address, variable, says string }{
		{"s3://", "", "not the name of a bucket"},
		{"s3://host:9000/pail", "", "AWS_ENDPOINT_URL"},
		{"s3://id:hid/hidden@pail/x", "", "takes no credentials"},
		{"s3://pail/a//b", "", "empty part"},
		{"s3://pail/../b", "", "only dots"},
		{"s3://pail", "AWS_ENDPOINT_URL=localhost:9000", "must be https://HOST"},
		{"s3://pail", "AWS_ENDPOINT_URL=http://id:hidden@localhost", "must be https://HOST"},
		{"s3://pail", "AWS_SERVER_SIDE_ENCRYPTION=yes", "must be AES256 or aws:kms"},
		{"s3://pail", "AWS_ACCESS_KEY_ID=", "set both"},
		{"s3://pail", "AWS_CA_BUNDLE=" + file(t, []byte("x")), "has no certificate"},
	} {
		_, err := Open(tc.address, slices.Concat(keys, []string{"AWS_ENDPOINT_URL=http://localhost", tc.variable}))
		if err == nil || !strings.Contains(err.Error(), tc.says) || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s with %q: %v", tc.address, tc.variable, err)
		}
	}
	if _, err := Open("s3://pail", []string{"AWS_ENDPOINT_URL=http://localhost", "HOME=" + t.TempDir()}); !strings.Contains(fmt.Sprint(err), "no credentials") {
		t.Errorf("without credentials: %v", err)
	}
}

func TestSourcesOfCredentials(t *testing.T) {
	shared := "AWS_SHARED_CREDENTIALS_FILE=" + file(t, []byte("[ops]\naws_access_key_id = ops\naws_secret_access_key = s\n"))
	for _, tc := range []struct {
		id      string
		environ []string
	}{
		{"id", append([]string{shared}, keys...)},
		{"ops", []string{shared, "AWS_PROFILE=ops"}},
	} {
		p := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization"); !strings.Contains(got, "Credential="+tc.id+"/") || r.URL.Path != "/pail/a/b/x" {
				t.Errorf("%q: %s with %s", tc.environ, r.URL, got)
			}
			w.WriteHeader(http.StatusNoContent)
		}, tc.environ...)
		if err := p.Remove(t.Context(), "x"); err != nil {
			t.Errorf("%q: %v", tc.environ, err)
		}
	}
}

// The test only looks at the settings, so that the library asks no metadata service.
func TestRoleMustBeNamed(t *testing.T) {
	if role := (variables{"AWS_REGION=here", "AWS_ROLE_ARN=arn", "AWS_EC2_METADATA_SERVICE_ENDPOINT="}).role(); role != nil {
		t.Errorf("without a source: %+v", role)
	}
	const machine = "AWS_EC2_METADATA_SERVICE_ENDPOINT=machine"
	for variable, want := range map[string][4]string{
		"":                                     {"machine", "", "", ""},
		"AWS_WEB_IDENTITY_TOKEN_FILE=x":        {"", "x", "", ""},
		"AWS_CONTAINER_CREDENTIALS_FULL_URI=x": {"", "", "x", ""},
		"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=x": {"", "", "", "x"},
	} {
		r := variables{machine, variable}.role()
		if got := [4]string{r.Endpoint, r.EKSIdentity.TokenFile, r.Container.CredentialsFullURI, r.Container.CredentialsRelativeURI}; got != want {
			t.Errorf("with %q: %q, want %q", variable, got, want)
		}
	}
}

func TestOwnAuthority(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
	defer s.Close()
	environ := append([]string{"AWS_ENDPOINT_URL=" + s.URL, "AWS_REGION=here"}, keys...)
	if err := must(Open("s3://pail", environ)).Remove(t.Context(), "x"); !strings.Contains(fmt.Sprint(err), "AWS_CA_BUNDLE") {
		t.Errorf("without the authority: %v", err)
	}
	bundle := file(t, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	if err := must(Open("s3://pail", append(environ, "AWS_CA_BUNDLE="+bundle))).Remove(t.Context(), "x"); err != nil {
		t.Error(err)
	}
}

// A missing bucket must not look like a missing file.
func TestOnlyAMissingKeyDoesNotExist(t *testing.T) {
	for code, missing := range map[string]bool{"NoSuchKey": true, "NoSuchBucket": false} {
		_, err := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		}, keys...).Open(t.Context(), "x")
		if !errors.As(err, new(*fs.PathError)) || errors.Is(err, fs.ErrNotExist) != missing {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestDownloadContinues(t *testing.T) {
	var content []byte
	for i := range 1000 {
		content = fmt.Append(content, i)
	}
	var step atomic.Int64 // bytes until each connection breaks
	step.Store(300)
	p := serve(t, func(w http.ResponseWriter, r *http.Request) {
		whole := httptest.NewRecorder()
		whole.Header().Set("ETag", `"tag"`)
		http.ServeContent(whole, r, "", time.Now(), bytes.NewReader(content))
		for name, values := range whole.Header() {
			w.Header()[name] = values
		}
		w.WriteHeader(whole.Code)
		_, _ = io.CopyN(w, whole.Body, step.Load())
	}, keys...)
	if got, err := io.ReadAll(must(p.Open(t.Context(), "x"))); err != nil || !bytes.Equal(got, content) {
		t.Errorf("%d of %d bytes: %v", len(got), len(content), err)
	}
	step.Store(0)
	p.SetPatience(time.Second, nil)
	if _, err := io.ReadAll(must(p.Open(t.Context(), "x"))); !errors.Is(err, ErrAway) || errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("without progress: %v", err)
	}
}

func TestUploadInParts(t *testing.T) {
	var mu sync.Mutex
	var got []string
	p := serve(t, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		switch query := r.URL.Query(); {
		case query.Has("uploads"):
			got = append(got, "begin")
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>")
		case r.Method == http.MethodPut:
			got = append(got, query.Get("partNumber")+string(must(io.ReadAll(r.Body))))
		case r.Method == http.MethodDelete:
			got = append(got, "abort")
			w.WriteHeader(http.StatusNoContent)
		default:
			got = append(got, "complete")
			fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>pail</Bucket></CompleteMultipartUploadResult>")
		}
	}, keys...)
	p.LeastPart = 3
	for text, want := range map[string]string{
		"": "", "abc": "abc", "abcdef": "begin 1abc 2def complete", "abcdefg": "begin 1abc 2def 3g complete",
		"abcd|x": "begin 1abc abort x", "abcd|wxyz": "begin 1abc abort begin 1wxy 2z complete",
	} {
		draft := must(p.Create(t.Context(), "x"))
		for attempt := range strings.SplitSeq(text, "|") {
			must(0, draft.Restart())
			must(io.WriteString(draft, attempt))
		}
		must(0, errors.Join(draft.Commit(), draft.Discard()))
		mu.Lock()
		if len(got) == 0 || strings.Join(got, " ") != want {
			t.Errorf("%q sends %q, want %q", text, got, want)
		}
		got = nil
		mu.Unlock()
	}
}
