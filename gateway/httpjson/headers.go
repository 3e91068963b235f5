package httpjson

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/perdure/perdure/client"
)

// FromOtherOrigin reports whether a browser sends a request for a page of another origin. It does not count
// a link that the user follows.
func FromOtherOrigin(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	embedded := (site == "cross-site" || site == "same-site") && r.Header.Get("Sec-Fetch-Dest") != "document"
	return embedded || sameOrigin.Check(r) != nil
}

var sameOrigin http.CrossOriginProtection

// CheckEncoding refuses a compressed body.
func CheckEncoding(r *http.Request) error {
	if name := r.Header.Get("Content-Encoding"); name != "" && name != "identity" {
		return Invalid("the body has the encoding %.40q; send it without compression", name).WithStatus(http.StatusUnsupportedMediaType)
	}
	return nil
}

// IdempotencyKey returns the header Idempotency-Key, or "" if the request has none. Quotes are a part of the key:
// stores have such keys, and the same key may also come in JSON or over gRPC.
func IdempotencyKey(r *http.Request) (string, error) {
	switch given := r.Header.Values("Idempotency-Key"); {
	case len(given) == 0:
		return "", nil
	case len(given) > 1:
		return "", Invalid("the header Idempotency-Key is given twice; remove one")
	case given[0] == "" || len(given[0]) > client.MaxPublishKeyLen:
		return "", Invalid("the header Idempotency-Key has %d bytes; give 1 to %d, or leave it out", len(given[0]), client.MaxPublishKeyLen)
	default:
		return given[0], nil
	}
}

// Tags are the entries of If-Match or If-None-Match. They are nil if a request lacks the header.
type Tags []string

// TagsOf returns the entries of a header.
func TagsOf(r *http.Request, header string) (tags Tags) {
	for _, line := range r.Header[header] {
		for tag := range strings.SplitSeq(line, ",") {
			tags = append(tags, strings.TrimSpace(tag))
		}
	}
	return tags
}

// Any reports whether the header is *.
func (t Tags) Any() bool { return len(t) == 1 && t[0] == "*" }

// Match reports whether the header selects an object that exists, and has this version.
func (t Tags) Match(version string) bool {
	return t.Any() || slices.ContainsFunc(t, func(tag string) bool { return Untagged(tag) == version })
}

// Untagged returns the version in an entity tag. A proxy that compresses answers makes their tags weak.
func Untagged(tag string) string { return strings.Trim(strings.TrimPrefix(tag, "W/"), `"`) }

// Unmet returns the failure of a request whose condition does not hold.
func Unmet(format string, args ...any) *Failure {
	return Failuref("CONFLICT", format, args...).WithStatus(http.StatusPreconditionFailed)
}

// CheckConditions evaluates the conditions that a route does not read itself. headers has those that it reads. The object
// of such a route has no ETag. A read or a deletion of a missing object fails anyway, so it needs no check of If-Match: *.
func CheckConditions(r *http.Request, headers string) error {
	match, none := TagsOf(r, "If-Match"), TagsOf(r, "If-None-Match")
	if strings.Contains(headers, "If-Match") {
		match = nil
	}
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case match != nil && !match.Any():
		return Unmet("this path has no ETag, so If-Match never holds; leave it out")
	case match != nil && !reads && r.Method != http.MethodDelete:
		return Invalid("this route cannot check If-Match; leave it out")
	case none.Any() && !reads && !strings.Contains(headers, "If-None-Match"):
		return Invalid("this route cannot check If-None-Match; leave it out")
	}
	return nil
}

// Prefers reports whether the header Accept ranks a media type above JSON.
func Prefers(r *http.Request, media string) bool {
	own, json := rankOf(r, media), rankOf(r, "application/json")
	return own.quality > json.quality || own.quality == json.quality && own.quality > 0 && own.precision > json.precision
}

// AsksFor reports whether the header Accept names a media type, and does not rank it below JSON.
func AsksFor(r *http.Request, media string) bool {
	own := rankOf(r, media)
	return own.precision == named && own.quality > 0 && own.quality >= rankOf(r, "application/json").quality
}

// rank is what the most precise range of Accept says about a media type.
type rank struct {
	quality   float64
	precision int // 0 if no range has the type
}

// named is the precision of a range without a wildcard.
const named = 3

func rankOf(r *http.Request, media string) (best rank) {
	family, _, _ := strings.Cut(media, "/")
	for _, line := range r.Header["Accept"] {
		for entry := range strings.SplitSeq(strings.ToLower(line), ",") {
			name, parameters, _ := strings.Cut(entry, ";")
			precision := 1 + slices.Index([]string{"*/*", family + "/*", media}, strings.TrimSpace(name))
			if precision <= best.precision {
				continue
			}
			best = rank{1, precision}
			for parameter := range strings.SplitSeq(parameters, ";") {
				if q, ok := strings.CutPrefix(strings.TrimSpace(parameter), "q="); ok {
					best.quality, _ = strconv.ParseFloat(q, 64) // 0 if it cannot be read
				}
			}
		}
	}
	return best
}
