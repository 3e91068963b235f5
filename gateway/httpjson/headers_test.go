package httpjson

import (
	"net/http"
	"testing"
)

func TestAccept(t *testing.T) {
	for header, want := range map[string][2]bool{ // prefers it, asks for it
		"":                                {false, false},
		"*/*":                             {false, false},
		"text/plain":                      {true, true},
		"TEXT/Plain; charset=utf-8":       {true, true},
		"text/plain, */*;q=0.1":           {true, true},
		"*/*, text/plain":                 {true, true},
		"text/*":                          {true, false},
		"application/json, text/plain":    {false, true},
		"application/*, text/plain;q=0.5": {false, false},
		"text/plain;q=0":                  {false, false},
		"application/json;q=0, */*":       {true, false},
	} {
		r := &http.Request{Header: http.Header{"Accept": {header}}}
		if got := [2]bool{Prefers(r, "text/plain"), AsksFor(r, "text/plain")}; got != want {
			t.Errorf("%q: %v, want %v", header, got, want)
		}
	}
}
