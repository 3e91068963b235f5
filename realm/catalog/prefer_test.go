package catalog_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/perdure/perdure/realm/catalog"
)

const trio = `realm: t
clusters:
  - name: main
    services: [{name: a, server: s1, weight: 3, description: x}, {name: b, server: s2%s}, {name: c, server: s3}]
`

// A definition without prefer is to the byte what old logs have.
func TestPrefer(t *testing.T) {
	for key, want := range map[string]string{
		"":               "44f07edd22c18e7c7141cf0330ca1a26557f089906469912574c958baccc1cb6", // as release 0.1.0 writes it
		", prefer: true": "",
	} {
		b, err := catalog.Apply{Document: fmt.Appendf(nil, trio, key), File: "f"}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%x", sha256.Sum256(firstForm(t, b))); want != "" && got != want {
			t.Errorf("the command has the sum %s, want %s", got, want)
		}
		m := catalog.New()
		results, err := m.Apply(1, 1, 1, [][]byte{catalog.Found{RealmID: [16]byte{1}}.Encode(), b}, nil)
		if err != nil || results[1].Code != catalog.OK {
			t.Fatalf("%q: %v, %v", key, results, err)
		}
		for _, s := range m.View().Clusters[0].Services {
			if s.Prefer != (key != "" && s.Name == "b") {
				t.Errorf("%q: service %s has prefer %v", key, s.Name, s.Prefer)
			}
		}
	}
}
