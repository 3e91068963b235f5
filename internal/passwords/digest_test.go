package passwords

import (
	"crypto/sha512"
	"encoding/base64"
	"strings"
	"testing"
)

// ofGuest is from an export of RabbitMQ 4.2.5.
const ofGuest = "wEaKRxjVH9voUOzEUVi06R6FLF3pa5OpYHL0Yng2eyUzO0sO"

func withSHA512(password string) string {
	sum := sha512.Sum512([]byte("salt" + password))
	return base64.StdEncoding.EncodeToString(append([]byte("salt"), sum[:]...))
}

func TestWrappedDigestAcceptsOnlyItsPassword(t *testing.T) {
	for _, c := range []struct{ algorithm, text, password, begins string }{
		{"sha256", ofGuest, "guest", "$rabbitmq-sha256$c0468a47$argon2id$"},
		{"sha512", withSHA512("cafe\u0301"), "cafe\u0301", "$rabbitmq-sha512$73616c74$argon2id$"},
		{"sha512", withSHA512(""), "", "$rabbitmq-sha512$"},
	} {
		d, err := ParseDigest(c.algorithm, c.text)
		if err != nil {
			t.Fatal(err)
		}
		stored := d.Wrap()
		if CheckHash(stored) != nil || !strings.HasPrefix(stored, c.begins) || strings.Contains(stored, string(d.secret())) {
			t.Errorf("%q: the hash is %s", c.password, stored)
		}
		if got := Verify(stored, []byte(c.password)); got != (c.password != "") {
			t.Errorf("%q is accepted: %t", c.password, got)
		}
		if Verify(stored, []byte(c.password+"x")) || Verify(stored, d.secret()) {
			t.Errorf("%q: another password is accepted", c.password)
		}
		if !d.WrappedIn(stored) || d.of([]byte("other")).WrappedIn(stored) || d.WrappedIn(Decoy) {
			t.Errorf("%q: WrappedIn does not tell the digests apart", c.password)
		}
	}
}

func TestMalformedDigestsAreRefused(t *testing.T) {
	for _, c := range [][3]string{{"md5", ofGuest, "takes only"}, {"sha512", ofGuest, "36 bytes"}, {"sha256", "a secret", "base64"}} {
		if _, err := ParseDigest(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: %v", c, err)
		}
	}
	const step = "$rabbitmq-sha256$c0468a47"
	for _, stored := range []string{wrapPrefix, step, step + "00" + Decoy, step + step + Decoy, "$rabbitmq-md5$c0468a47" + Decoy} {
		if CheckHash(stored) == nil || Verify(stored, []byte("guest")) {
			t.Errorf("%s is accepted", stored)
		}
	}
}
