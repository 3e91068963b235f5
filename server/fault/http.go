package fault

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Advise sets the headers that tell the sender of a request how to continue after a refusal with this status.
// pause is that of a [Fault].
func Advise(answer http.Header, r *http.Request, status int, pause time.Duration) {
	switch status {
	case http.StatusUnauthorized:
		// Basic would open a dialog in a browser. It comes first, because some clients read only one challenge.
		if !fromBrowser(r) {
			answer.Add("WWW-Authenticate", `Basic realm="perdure", charset="UTF-8"`)
		}
		answer.Add("WWW-Authenticate", `Bearer realm="perdure"`)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		answer.Set("Retry-After", strconv.Itoa(Seconds(pause)))
	}
}

// Seconds rounds a pause up. It returns at least 1.
func Seconds(pause time.Duration) int { return max(1, int((pause+time.Second-1)/time.Second)) }

// fromBrowser reports whether a browser has sent a request. Browsers send Sec-Fetch-Site only to secure addresses.
// Some programs, such as PowerShell, call themselves Mozilla too, but they name no language.
func fromBrowser(r *http.Request) bool {
	return r.Header["Sec-Fetch-Site"] != nil || r.Header["Origin"] != nil ||
		strings.HasPrefix(r.UserAgent(), "Mozilla/") && r.Header["Accept-Language"] != nil
}
