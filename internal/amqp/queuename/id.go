package queuename

import (
	"strconv"
	"strings"
)

// Gateways make ids without asking each other. So an id is the random id of its gateway, a dash and a serial number, such as tej7m2ec6e-2.
// Queues, dead-letter buffers and the other entries of a topology have such ids.
const idSeparator = "-"

// GatewayID makes the id of a gateway from 51 bits of a random number.
func GatewayID(random uint64) string { return strconv.FormatUint(1<<51|random>>13, 36) }

// IsGatewayID reports whether a text has the form of a gateway's id: a number of 52 bits, to the base 36.
func IsGatewayID(id string) bool { return (len(id) == 10 || len(id) == 11) && isNumber(id) }

// ID returns an id that a gateway makes. serial has only digits and small letters.
func ID(gateway, serial string) string { return gateway + idSeparator + serial }

// GatewayOf returns the gateway that has made an id.
func GatewayOf(id string) string {
	gateway, _, _ := strings.Cut(id, idSeparator)
	return gateway
}

func isID(text string) bool {
	gateway, serial, _ := strings.Cut(text, idSeparator)
	return IsGatewayID(gateway) && isNumber(serial)
}

func isNumber(text string) bool {
	for i := range len(text) {
		if c := text[i]; (c < '0' || c > '9') && (c < 'a' || c > 'z') {
			return false
		}
	}
	return text != ""
}
