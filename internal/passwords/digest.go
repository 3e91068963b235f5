package passwords

import (
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"strings"
)

// RabbitMQ keeps four bytes of salt, and one round of SHA-2 over salt and password. Its users must keep their passwords, but such a digest
// is cheap to guess. So no server ever gets one. The import takes the digest as the password of a usual hash, and a login computes both steps:
//
//	$rabbitmq-sha256$c0468a47$argon2id$v=19$m=19456,t=2,p=1$SALT$KEY
//
// The second part is RabbitMQ's salt, and the input of argon2id is the sum. Both are hexadecimal, in lower case.

const (
	wrapPrefix     = "$rabbitmq-"
	digestSaltSize = 4
)

var algorithms = map[string]func() hash.Hash{"sha256": sha256.New, "sha512": sha512.New}

// Digest is what RabbitMQ keeps of a password.
type Digest struct {
	algorithm string
	salt, sum []byte
}

// ParseDigest reads a password_hash of RabbitMQ. algorithm is sha256 or sha512. The error does not contain the text.
func ParseDigest(algorithm, text string) (Digest, error) {
	if algorithms[algorithm] == nil {
		return Digest{}, fmt.Errorf("its algorithm is %.40q, and Perdure takes only sha256 and sha512", algorithm)
	}
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return Digest{}, errors.New("it is not base64")
	}
	if size := digestSaltSize + algorithms[algorithm]().Size(); len(raw) != size {
		return Digest{}, fmt.Errorf("it has %d bytes, and one of %s has %d", len(raw), algorithm, size)
	}
	return Digest{algorithm, raw[:digestSaltSize], raw[digestSaltSize:]}, nil
}

// Wrap returns a hash that accepts the password of the digest.
func (d Digest) Wrap() string {
	return fmt.Sprintf("%s%s$%x%s", wrapPrefix, d.algorithm, d.salt, Hash(d.secret()))
}

// WrappedIn reports whether a hash is a result of d.Wrap.
func (d Digest) WrappedIn(stored string) bool {
	p, err := parse(stored)
	return err == nil && p.inner.algorithm == d.algorithm && p.matches(d.secret())
}

// of returns the digest of a password, with the algorithm and the salt of d. Like RabbitMQ, it takes the bytes as they are.
func (d Digest) of(password []byte) Digest {
	h := algorithms[d.algorithm]()
	h.Write(d.salt)
	h.Write(password)
	return Digest{d.algorithm, d.salt, h.Sum(nil)}
}

// secret returns the sum as a text that the normalization in derive leaves alone.
func (d Digest) secret() []byte { return hex.AppendEncode(nil, d.sum) }

// unwrap splits a hash into its two steps. The first one is zero for a usual hash.
func unwrap(stored string) (inner Digest, outer string, _ error) {
	rest, wraps := strings.CutPrefix(stored, wrapPrefix)
	if !wraps {
		return Digest{}, stored, nil
	}
	algorithm, rest, _ := strings.Cut(rest, "$")
	text, rest, _ := strings.Cut(rest, "$")
	salt, err := hex.DecodeString(text)
	if err != nil || len(salt) != digestSaltSize || algorithms[algorithm] == nil {
		return Digest{}, "", errors.New("its first step is not sha256 or sha512 with four bytes of salt")
	}
	return Digest{algorithm: algorithm, salt: salt}, "$" + rest, nil
}
