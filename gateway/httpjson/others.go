package httpjson

import (
	"net/http"
	"strings"
)

// RefuseOthers makes a mux refuse all requests that match none of its patterns, each of which has a method.
// advice ends the refusal of an unknown path. refuse sends a refusal.
func RefuseOthers(mux *http.ServeMux, patterns []string, advice string, refuse func(http.ResponseWriter, *Failure)) {
	methods := map[string][]string{} // by path
	for _, pattern := range patterns {
		method, path, _ := strings.Cut(pattern, " ")
		methods[path] = append(methods[path], method)
	}
	for path, list := range methods {
		allowed := strings.Join(list, ", ")
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", allowed)
			refuse(w, Invalid("this path takes %s, not %.20s", allowed, r.Method).WithStatus(http.StatusMethodNotAllowed))
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		refuse(w, Failuref("NOT_FOUND", "the API has no path %.200q; %s", r.URL.Path, advice))
	})
}
