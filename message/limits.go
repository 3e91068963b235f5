package message

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Limits of the format. Builders keep to them, and decoders refuse input that
// exceeds them before they allocate memory. Sizes are in bytes, without
// compression.
const (
	// MaxMessageSize is the default limit on one message: its encoded body, fields and
	// headers. The realm definition may set another.
	MaxMessageSize = 8 << 20
	// HardMaxMessageSize is the highest limit on one message.
	HardMaxMessageSize = 32 << 20
	// MaxBatchSize limits a batch of several messages. A batch of a single
	// message may be larger.
	MaxBatchSize = 1 << 20
	// MaxEncodedSize limits any batch: the largest message with its batch
	// header, directory and dictionary.
	MaxEncodedSize = HardMaxMessageSize + 128<<10
	// MaxBatchMessages limits the messages of a batch.
	MaxBatchMessages = 65535
	// MaxNameLen limits names, keys, subjects and the strings of matchers.
	MaxNameLen = 256
	// MaxNames limits the different names of fields and headers in a batch.
	MaxNames = 4096
	// maxNameBytes limits the sum of the lengths of these names.
	maxNameBytes = 65535
	// MaxNesting limits how deeply messages nest. The fields of the message itself
	// have depth 1.
	MaxNesting = 16
	// maxItems limits the fields, headers, array elements and nested messages of one
	// message, counted together at all depths. It limits the memory that a small
	// message can make a decoder allocate.
	maxItems = 65536
	// MaxMatcherTerms limits the members of a matcher.
	MaxMatcherTerms = 64
	// MaxMatcherSize limits the text of a matcher.
	MaxMatcherSize = 64 << 10
	// MaxMatcherValues limits the values or patterns in one list of a matcher.
	MaxMatcherValues = 64
	// MaxUnindexed limits the durables of a store whose matcher is [Matcher.Unindexed]. Every
	// replica compares each message with each of them.
	MaxUnindexed = 1024
	// MaxMatchSteps is the budget of a store for the [Cost.Steps] of its matchers.
	MaxMatchSteps = 10_000
	// MaxStoreMatcherBytes is the budget of a store for the [Cost.Bytes] of its matchers.
	MaxStoreMatcherBytes = 64 << 20
	// maxClusterMatcherBytes is that budget for all stores of a cluster together.
	maxClusterMatcherBytes = 256 << 20
	// MaxSubjectParts limits the parts of a subject or a pattern.
	MaxSubjectParts = 16
)

// reservedHeaders is the prefix of header names that only Perdure itself may set.
const reservedHeaders = "_perdure"

// ValidHeader checks the name of a header. A valid name has 1 to 256 bytes of UTF-8
// and does not begin with _perdure, which is reserved. Errors wrap ErrName or ErrUTF8.
func ValidHeader(name string) error {
	if strings.HasPrefix(name, reservedHeaders) {
		return fmt.Errorf("%w: %q begins with %s, which is reserved", ErrName, name, reservedHeaders)
	}
	return validText(name)
}

// ValidName checks the name of a field, endpoint, durable, store and so on. A valid
// name has 1 to 256 bytes of UTF-8 and does not begin with '_', which is reserved.
// Errors wrap ErrName or ErrUTF8.
func ValidName(name string) error {
	if isPrivate(name) {
		return fmt.Errorf("%w: %q begins with '_', which is reserved", ErrName, name)
	}
	return validText(name)
}

// isPrivate reports whether only a header may have the name.
func isPrivate(name string) bool { return name != "" && name[0] == '_' }

func validText(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%w: it is empty", ErrName)
	case len(name) > MaxNameLen:
		return fmt.Errorf("%w: %.40q... has %d bytes, at most %d are allowed", ErrName, name, len(name), MaxNameLen)
	case !utf8.ValidString(name):
		return fmt.Errorf("%w: name %q", ErrUTF8, name)
	}
	return nil
}

// validKey checks the key of a message. Unlike a name it may begin with '_'.
func validKey(key string) error {
	if len(key) > MaxNameLen {
		return fmt.Errorf("%w: key has %d bytes, at most %d are allowed", ErrTooLarge, len(key), MaxNameLen)
	}
	if !utf8.ValidString(key) {
		return fmt.Errorf("%w: key %q", ErrUTF8, key)
	}
	return nil
}
