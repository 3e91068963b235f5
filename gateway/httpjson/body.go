package httpjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/meter"
)

// ReadBody returns a body of at most so many bytes, whose memory held then counts. It does not read one whose announced length is larger.
func ReadBody(held *meter.Request, r *http.Request, most int64) ([]byte, error) {
	limit := r.ContentLength
	if limit > most {
		return nil, TooLarge(most)
	} else if limit < 0 {
		limit = most + 1
	}
	switch body, err := held.ReadAll(r.Context(), r.Body, limit, r.ContentLength >= 0); {
	case err == nil && int64(len(body)) <= most:
		return body, nil
	case err == nil:
		return nil, TooLarge(most)
	case errors.As(err, new(*fault.Fault)):
		return nil, Describe(err)
	default:
		return nil, Invalid("the body did not arrive: %v", err)
	}
}

// About what the parts of JSON take once they are decoded.
const (
	objectCost  = 160 // a message
	memberCost  = 64  // a field or a header
	elementCost = 16

	// maxItemBytes bounds these costs for one request. With a body of 4 MiB and its texts, that makes the most that a
	// request counts. Only hundreds of thousands of nested objects or arrays reach it, and never those of one message.
	maxItemBytes = meter.MostBytes/2 - 8<<20
)

// Weigh returns about how much memory the parameters take once they are decoded. It refuses more messages or items
// than a request may have. It decodes nothing.
func (g Given) Weigh() (weight int64, err error) {
	messages, items := 0, 0
	for name, raw := range g {
		depth := 0 // of the messages in the parameter
		switch name {
		case "message":
			depth = 1
		case "messages":
			depth = 2
		case "publish", "publishes":
			depth = 4
		case "body", "body_base64", "document":
			weight += int64(len(raw))
			continue
		}
		cost, found := weigh(raw, depth)
		if weight, items = weight+int64(len(raw)+cost), items+cost; depth == 4 { // a single list refuses its own surplus
			messages += found
		}
	}
	if messages > MaxLimit {
		return 0, Invalid("the request has more than %d messages together; send fewer", MaxLimit)
	}
	if items > maxItemBytes {
		const why = "the fields of the request would take %d MiB once they are decoded, and the limit is %d MiB; send fewer messages at a time"
		return 0, Invalid(why, items>>20, maxItemBytes>>20).WithStatus(http.StatusRequestEntityTooLarge)
	}
	return weight, nil
}

// weigh returns the cost of the items in valid JSON, and how many objects it has at the depth of the messages.
func weigh(text json.RawMessage, ofMessages int) (cost, messages int) {
	for i, depth := 0, 0; i < len(text); i++ {
		switch text[i] {
		case '{':
			if cost, depth = cost+objectCost, depth+1; depth == ofMessages {
				messages++
			}
		case '[':
			cost, depth = cost+elementCost, depth+1
		case '}', ']':
			depth--
		case ':':
			cost += memberCost
		case ',':
			cost += elementCost
		case '"':
			s := text[i : i+closingQuote(text[i:])+1]
			if i += len(s) - 1; depth != ofMessages {
				continue
			}
			value, isKey := bytes.CutPrefix(bytes.TrimLeft(text[i+1:], " \t\r\n"), []byte(":"))
			if !isKey { // fields may be a string with their JSON, and any character may be an escape
				count := func(char, escape string) int { return bytes.Count(s, []byte(char)) + bytes.Count(s, []byte(escape)) }
				cost += objectCost*count("{", `\u007`) + memberCost*count(":", `\u003`) + elementCost*count(",", `\u002`)
			} else if string(s) == `"body"` || string(s) == `"body_base64"` { // a body stays as it is
				value = bytes.TrimLeft(value, " \t\r\n")
				i = len(text) - len(value) + memberEnd(value) - 1
			}
		}
	}
	return cost, messages
}

// memberEnd is valueEnd for a value within an object.
func memberEnd(text []byte) int {
	for i, depth := 0, 0; ; i++ {
		switch text[i] {
		case '"':
			i += closingQuote(text[i:])
		case '{', '[':
			depth++
		case '}', ']', ',':
			if depth == 0 {
				return i
			} else if text[i] != ',' {
				depth--
			}
		}
	}
}
