package httpjson

import (
	"net/http"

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

// IdempotencyKey returns the header Idempotency-Key, or "" if the request has none.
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
