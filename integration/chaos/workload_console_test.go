package chaos

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// adminAnswers: the admin API answers with JSON, or with an error that tells the caller to try again.
var adminAnswers = promise("admin-answers")

// console reads the admin API of random servers, as an operator's browser does during an incident.
var console = workload{
	name: "console",
	start: func(r *run) checks {
		paths := []string{"status", "health", "stats", "history", "stores", "durables", "endpoints", "dead-letters", "links", "clients", "realm", "events"}
		r.sources("console-reader", 1, func(l *life) error {
			web := newHTTPAPI(l)
			for l.every(500 * time.Millisecond) {
				n, path := pick(l.rng, l.fleet.Nodes), pick(l.rng, paths)
				status, body, err := web.readAdmin(n.Ops, path)
				switch {
				case err != nil: // the server is down, or stands still
				case status == http.StatusOK && json.Valid(body):
					l.count("answers of the admin API")
					l.step()
				case !json.Valid(body) || status != http.StatusServiceUnavailable && !temporary(errorOfAnswer(status, body)):
					l.violate(adminAnswers, "GET /%s at %s: status %d: %.300s", path, n.Name, status, body)
				}
			}
			return nil
		})
		return checks{}
	},
}

func (h *httpAPI) readAdmin(address, path string) (status int, body []byte, err error) {
	request, err := http.NewRequestWithContext(h.l.ctx, http.MethodGet, fmt.Sprintf("%s%s/api/v1/%s", h.scheme, address, path), nil)
	if err != nil {
		return 0, nil, err
	}
	if h.token != nil {
		request.Header.Set("Authorization", "Bearer "+h.token())
	}
	response, err := h.client.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, body, err
}
