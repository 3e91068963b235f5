package ops

import (
	"fmt"
	"net/url"
	"strings"
)

// GivenOrigins returns the entries of a list of origins, as browsers write them in the header Origin.
func GivenOrigins(list string) (origins []string) {
	for origin := range strings.SplitSeq(strings.ToLower(list), ",") {
		origin = strings.TrimSuffix(strings.TrimSpace(origin), "/")
		if strings.HasPrefix(origin, "https:") {
			origin = strings.TrimSuffix(origin, ":443")
		} else {
			origin = strings.TrimSuffix(origin, ":80")
		}
		if origin != "" {
			origins = append(origins, origin)
		}
	}
	return origins
}

// ValidOrigins checks a list of origins. It allows no wildcard, because any page could then use a server without users.
func ValidOrigins(list string) error {
	for _, origin := range GivenOrigins(list) {
		u, err := url.Parse(origin)
		if err != nil || u.Scheme == "" || u.Host == "" || origin != u.Scheme+"://"+u.Host || strings.Contains(origin, "*") {
			return fmt.Errorf("%q is not an origin; list each one with its scheme and without a path, such as https://shop.example.com", origin)
		}
	}
	return nil
}
