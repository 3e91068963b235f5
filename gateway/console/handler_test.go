package console

import (
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
)

func fetch(method, target string, header http.Header) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, nil)
	r.Header = header
	w := httptest.NewRecorder()
	Handler().ServeHTTP(w, r)
	return w
}

// The page reaches every file, and every file that it names exists. No compiler checks that.
func TestEveryFileIsServedAndUsed(t *testing.T) {
	reference := regexp.MustCompile(`(?:from '|href="|src=")([^'"]+\.(?:js|css|svg))['"]`)
	reached := map[string]bool{"/index.html": true}
	for queue := []string{"/"}; len(queue) > 0; queue = queue[1:] {
		w := fetch(http.MethodGet, queue[0], nil)
		if w.Code != http.StatusOK || w.Header().Get("Content-Type") == "" || w.Header().Get("Content-Security-Policy") != policy {
			t.Errorf("%s: status %d, header %v", queue[0], w.Code, w.Header())
		}
		for _, match := range reference.FindAllStringSubmatch(w.Body.String(), -1) {
			if name := path.Join(path.Dir(queue[0]), match[1]); !reached[name] {
				reached[name] = true
				queue = append(queue, name)
			}
		}
	}
	for name := range files() {
		if !reached[name] {
			t.Errorf("the page does not use %s", name)
		}
	}
}

func TestFilesParseNoMarkupAndNameNoOtherOrigin(t *testing.T) {
	forbidden := regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|\beval\(|\bstyle="|<style|https?://[^\s'"]+`)
	for name, f := range files() {
		for _, found := range forbidden.FindAllString(string(f.content), -1) {
			if found != "http://www.w3.org/2000/svg" { // a namespace, not an address
				t.Errorf("%s contains %s", name, found)
			}
		}
	}
	if strings.Contains(policy, "unsafe") {
		t.Errorf("the policy is not strict: %s", policy)
	}
}

// A user must be able to tell that two pages count the same messages.
func TestDeadLettersHaveOneName(t *testing.T) {
	others := regexp.MustCompile(`(?i:given up|gave it up)|\bLetters?[ ']|(?:No|Each|Some|these|deletes the) letters?\b`)
	for name, f := range files() {
		for _, found := range others.FindAllString(string(f.content), -1) {
			t.Errorf("%s has %q; write dead letter", name, found)
		}
	}
}

func TestAnswers(t *testing.T) {
	etag := fetch(http.MethodGet, "/main.js", nil).Header().Get("ETag")
	for _, c := range []struct {
		method, target, etag string
		want                 int
	}{
		{http.MethodGet, "/main.js", etag, http.StatusNotModified},
		{http.MethodGet, "/", etag, http.StatusOK},
		{http.MethodHead, "/", "", http.StatusOK},
		{http.MethodPost, "/", "", http.StatusMethodNotAllowed},
		{http.MethodGet, "/lib/", "", http.StatusNotFound},
		{http.MethodGet, "/../handler.go", "", http.StatusNotFound},
	} {
		if got := fetch(c.method, c.target, http.Header{"If-None-Match": {c.etag}}).Code; got != c.want {
			t.Errorf("%s %s: status %d, want %d", c.method, c.target, got, c.want)
		}
	}
}
