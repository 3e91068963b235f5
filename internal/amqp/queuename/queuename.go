package queuename

import "strings"

const (
	// MaxStem is how many bytes of a queue's name its durable has.
	MaxStem = 200
	// FieldPrefix begins the name of each field that gives a message to a queue.
	FieldPrefix = "q."
)

// Durable returns the name of a queue's durable. With an empty id, it returns how all durables of that queue's name begin.
func Durable(queue, id string) string {
	stem := strings.ToValidUTF8(queue[:min(len(queue), MaxStem)], "?")
	if strings.HasPrefix(stem, "_") {
		stem = "%5F" + stem[1:]
	}
	return stem + "#" + id
}

// Split is the reverse of Durable, as far as the durable has the name of its queue. Both results are "" for a name of another form.
func Split(durable string) (queue, id string) {
	at := strings.LastIndexByte(durable, '#')
	gateway, counter, _ := strings.Cut(durable[at+1:], "-")
	if at < 0 || !IsGatewayID(gateway) || !isNumber(counter) {
		return "", ""
	}
	if rest, ok := strings.CutPrefix(durable[:at], "%5F"); ok {
		return "_" + rest, durable[at+1:]
	}
	return durable[:at], durable[at+1:]
}

// Of returns a function that reports whether a durable may be that of a queue.
func Of(queue string) func(durable string) bool {
	prefix := Durable(queue, "")
	return func(durable string) bool {
		rest, ok := strings.CutPrefix(durable, prefix)
		if !ok {
			return false
		}
		_, id := Split(durable)
		return id != "" && id == rest
	}
}

// IsGatewayID reports whether a text has the form of a gateway's id: a number of 52 bits, to the base 36.
func IsGatewayID(id string) bool { return (len(id) == 10 || len(id) == 11) && isNumber(id) }

func isNumber(text string) bool {
	return text != "" && !strings.ContainsFunc(text, func(r rune) bool { return (r < '0' || r > '9') && (r < 'a' || r > 'z') })
}

// Matcher returns the matcher of the durable of the queue with an id.
func Matcher(id string) string { return `{"` + FieldPrefix + id + `":true}` }
