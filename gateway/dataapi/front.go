package dataapi

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/server/fault"
)

// changing has the methods that change something.
var changing = []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

// ServeHTTP implements [http.Handler].
func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	err := a.web.CheckHost(r)
	if err == nil {
		err = a.checkOrigin(h, r)
	}
	if err == nil {
		err = a.checkPromotion(h, r)
	}
	routable := r
	if err == nil {
		routable, err = httpjson.Routable(r, "/v1/")
	}
	switch {
	case err != nil:
		a.refuse(w, r, httpjson.Describe(err))
	case r.Method == http.MethodOptions && h.Get("Access-Control-Allow-Origin") != "":
		h.Set("Access-Control-Allow-Methods", "GET, "+strings.Join(changing, ", "))
		h.Set("Access-Control-Allow-Headers", "Accept, Authorization, Content-Type, Idempotency-Key, If-Match, If-None-Match, Last-Event-ID, "+
			clientHeader+", "+promotionHeader+", traceparent, tracestate, baggage")
		h.Set("Access-Control-Max-Age", "600")
		w.WriteHeader(http.StatusNoContent)
	default:
		a.mux.ServeHTTP(w, routable)
	}
}

// refuse answers a request that has reached no route.
func (a *api) refuse(w http.ResponseWriter, r *http.Request, f *httpjson.Failure) {
	a.strays.fail(f.Reason)
	writeFailure(w, r, f)
}

// writeFailure sends a failure. An EventSource gets a temporary one as an event, because any other status than 200 ends it for good.
func writeFailure(w http.ResponseWriter, r *http.Request, f *httpjson.Failure) {
	if f.Retryable && r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, "/watch") && httpjson.AsksFor(r, eventsType) {
		httpjson.WriteFailureEvent(w, f)
	} else {
		httpjson.WriteFailure(w, r, f)
	}
}

// checkOrigin refuses the request of a web page, unless the operator has listed its origin. Then it sets the headers of CORS.
func (a *api) checkOrigin(answer http.Header, r *http.Request) error {
	switch origin := r.Header.Get("Origin"); {
	case slices.Contains(a.web.Origins, origin):
		answer.Set("Access-Control-Allow-Origin", origin)
		answer.Set("Access-Control-Expose-Headers", "ETag, Retry-After, "+promotionHeader)
		answer.Set("Vary", "Origin")
	case httpjson.FromOtherOrigin(r) || origin != "" && otherHost(origin, r):
		return httpjson.Failuref("PERMISSION_DENIED", "a page of another origin, %.100q, sent this request; add that origin to --http-origins", origin)
	}
	return nil
}

// promotionHeader has the number of the newest promotion of a site that its sender knows.
const promotionHeader = "Perdure-Promotion"

// checkPromotion tells a client the promotion number, and refuses its request if the client knows a greater one. That
// affects no other request: a client's word stops no server. A client that sends a number also has other addresses, so a
// server that may have founded a second realm refuses it, too.
func (a *api) checkPromotion(answer http.Header, r *http.Request) error {
	own, sited := a.host.Promotion()
	if sited {
		answer.Set(promotionHeader, strconv.FormatUint(own, 10))
	}
	text := r.Header.Get(promotionHeader)
	if text != "" && a.host.MayBeSecond() {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "this server may have founded a second realm; ask a server of the other site")
	}
	if text == "" || !sited {
		return nil
	}
	seen, err := strconv.ParseUint(text, 10, 64)
	switch {
	case err != nil:
		return httpjson.Invalid("the header %s is %.40q; give the greatest number that an answer had", promotionHeader, text)
	case seen > own:
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "the client knows promotion %d, and this server only %d; ask a server of the other site", seen, own)
	}
	return nil
}

// otherHost reports whether an origin names another host than a request. Browsers send Sec-Fetch-Site only to secure
// addresses, and without it FromOtherOrigin passes every GET.
func otherHost(origin string, r *http.Request) bool {
	_, host, _ := strings.Cut(origin, "://")
	return r.Header["Sec-Fetch-Site"] == nil && host != r.Host
}
