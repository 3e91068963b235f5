package httpapi

import "github.com/perdure/perdure/gateway/httpjson"

// after returns the error of a request with several parts. result says what was done before err.
func after(err error, result any, some bool) error {
	f := httpjson.Describe(err)
	if some {
		if f.Result = result; f.Outcome == httpjson.NotDone {
			f.Outcome = httpjson.Partial
		}
	}
	return f
}

// warningsOf returns a line for each part of a list that is missing.
func warningsOf(err error) []string {
	lines := []string{}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			lines = append(lines, httpjson.Plain(err))
		}
	} else if err != nil {
		lines = append(lines, httpjson.Plain(err))
	}
	return lines
}
