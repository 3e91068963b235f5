package httpjson

import (
	"net/http"
	"strings"
)

// RefuseOthers makes a mux refuse all requests that match none of its patterns, each of which has a method.
// advice ends the refusal of an unknown path. refuse sends a refusal.
func RefuseOthers(mux *http.ServeMux, patterns []string, advice string, refuse func(http.ResponseWriter, *http.Request, *Failure)) {
	methods := map[string][]string{} // by path
	for _, pattern := range patterns {
		method, path, _ := strings.Cut(pattern, " ")
		if methods[path] = append(methods[path], method); method == http.MethodGet {
			methods[path] = append(methods[path], http.MethodHead)
		}
	}
	for path, list := range methods {
		allowed := strings.Join(list, ", ")
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", allowed)
			refuse(w, r, Invalid("this path takes %s, not %.20s", allowed, r.Method).WithStatus(http.StatusMethodNotAllowed))
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		refuse(w, r, Failuref("NO_SUCH_PATH", "the API has no path %.200q; %s", r.URL.Path, advice))
	})
}
