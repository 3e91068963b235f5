package perdurepb

import "crypto/sha256"

// Sizes of the secret and the address of an inbox, in bytes.
const (
	InboxSecretSize  = 32
	InboxAddressSize = 16
)

// InboxAddress returns the address of the inbox that a secret opens. See RepliesRequest.
func InboxAddress(secret []byte) [InboxAddressSize]byte {
	sum := sha256.Sum256(secret)
	return [InboxAddressSize]byte(sum[:])
}
