package ops

import "testing"

func TestValidOrigins(t *testing.T) {
	for list, valid := range map[string]bool{
		"": true, "https://a.example": true, "https://A.example:443/, http://localhost:3000": true,
		"*": false, "https://*.example": false, "null": false, "a.example": false, "https://a.example/shop": false, "https://me@a.example": false,
	} {
		if err := ValidOrigins(list); (err == nil) != valid {
			t.Errorf("%q: %v", list, err)
		}
	}
}
