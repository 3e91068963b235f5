package httpjson

import (
	"cmp"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
)

// loneSlash stands for the name /, which a mux takes for the end of a path. It is not UTF-8, so it is not a name.
const loneSlash = "\xffslash"

// Routable returns a request that a mux routes by the names that its sender has meant, or refuses the request. root is the
// beginning of all paths of the API, such as /v1/.
//
// Proxies decode paths and resolve their dots. So a path may begin with root and ~/, and then has ~ in place of each %.
func Routable(r *http.Request, root string) (*http.Request, error) {
	given := cmp.Or(r.URL.RawPath, r.URL.EscapedPath()) // EscapedPath alone turns %2F into / beside a character such as |
	if path.Clean(given) != given {                     // a mux would redirect the request to another name
		return nil, Invalid("the path %.200q has an empty part, . or ..; give each name, percent-encode it, and put _ before . and ..", given)
	}
	rest := strings.TrimPrefix(given, root)
	if err := checkRewriting(r.Header, root, rest); err != nil {
		return nil, err
	}
	meant := given
	if rest, tildes := strings.CutPrefix(rest, "~/"); tildes {
		meant = root + strings.ReplaceAll(rest, "~", "%")
	} else if r.URL.RawPath == "" {
		return r, nil
	}
	names := strings.Split(meant, "/")
	escaped := make([]string, len(names))
	for i := range names {
		name, err := url.PathUnescape(names[i])
		if err != nil {
			return nil, Invalid("the path %.200q has an empty name, or a ~ without two hexadecimal digits; give each name, and write ~ as ~7E", given)
		}
		if name == "/" {
			name = loneSlash
		}
		names[i], escaped[i] = name, strings.ReplaceAll(url.PathEscape(name), ".", "%2E")
	}
	r = r.WithContext(r.Context()) // a copy
	r.URL = new(*r.URL)
	r.URL.Path, r.URL.RawPath = strings.Join(names, "/"), strings.Join(escaped, "/")
	return r, nil
}

// PathValue is the method of that name for a request that comes from Routable.
func PathValue(r *http.Request, key string) string {
	return strings.ReplaceAll(r.PathValue(key), loneSlash, "/")
}

// PathName returns a name of the path. No name begins with an underscore, so one can protect the names
// that are special in paths.
func PathName(r *http.Request, key string) string { return strings.TrimPrefix(PathValue(r, key), "_") }

// originalHeaders are those in which proxies pass on the path that they have got.
var originalHeaders = [...]string{"X-Original-Uri", "X-Forwarded-Uri", "X-Envoy-Original-Path"}

// checkRewriting refuses a request if a proxy has changed a name by normalizing the path. rest is what has arrived
// after root. The headers need no trust, because they can only refuse their own request.
func checkRewriting(h http.Header, root, rest string) error {
	for _, header := range originalHeaders {
		for _, uri := range h[header] {
			original, _, _ := strings.Cut(uri, "?")
			_, sent, found := strings.Cut(original, root)
			if !found || normal(sent) || sameParts(sent, rest) { // the operator may map other paths on purpose
				continue
			}
			// The proxy's own prefix may have root, too, as in /v1/perdure/v1/.
			if prefix, below, again := strings.Cut("/"+sent, root); again && normal(strings.TrimPrefix(prefix, "/")) && sameParts(below, rest) {
				continue
			}
			return Invalid("a proxy has changed the path %.200q to %.200q; let it pass paths on unchanged, or begin with %s~/ and write ~ for each %%",
				root+sent, root+rest, root)
		}
	}
	return nil
}

// normal reports whether a path without its first slash keeps its parts if a proxy decodes and normalizes it.
func normal(sent string) bool {
	decoded := "/" + unescaped(sent)
	return path.Clean(decoded) == decoded && strings.Count(decoded[1:], "/") == strings.Count(sent, "/")
}

func sameParts(a, b string) bool { return slices.Equal(partsOf(a), partsOf(b)) }

// mostParts is how many parts a path has after its root, at most. Further slashes belong to the key of a map.
const mostParts = 6

func partsOf(rest string) []string {
	parts := strings.SplitN(rest, "/", mostParts)
	for i := range parts {
		parts[i] = unescaped(parts[i])
	}
	return parts
}

// unescaped returns a text as it is if it cannot be decoded.
func unescaped(text string) string {
	if decoded, err := url.PathUnescape(text); err == nil {
		return decoded
	}
	return text
}
