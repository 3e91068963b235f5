package lean

import (
	"bytes"
	"io"
	"math"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

func TestTimeouts(t *testing.T) {
	for d, text := range map[time.Duration]string{
		1: "1n", mostTimeout: "99999999n", mostTimeout + 2: "100001u", time.Hour: "3600000m", math.MaxInt64: "2562048H",
	} {
		if back, ok := parseTimeout(text); formatTimeout(d) != text || !ok || back < min(d, 2562047*time.Hour) {
			t.Errorf("%d ns are %s, and %s is %d ns", d, formatTimeout(d), text, back)
		}
	}
	for _, text := range []string{"", "1", "S", "-1S", "+1S", "1s", "123456789S"} {
		if d, ok := parseTimeout(text); ok {
			t.Errorf("%q is %v", text, d)
		}
	}
}

func TestGreetings(t *testing.T) {
	settings := func(all ...http2.Setting) string {
		var b bytes.Buffer
		_ = http2.NewFramer(&b, nil).WriteSettings(all...) // a buffer has no errors
		return http2.ClientPreface + b.String()
	}
	other := http2.Setting{ID: http2.SettingInitialWindowSize, Val: 5}
	for sent, want := range map[string]bool{
		settings(Mark): true, settings(other, Mark): true, settings(): false, settings(other): false, settings(http2.Setting{ID: Mark.ID, Val: 2}): false,
		settings(append(make([]http2.Setting, 1000), Mark)...): false, strings.Repeat("GET / HTTP/1.1\r\n", 10): false,
		http2.ClientPreface + "\x00\x00\x01\x04\x00\x00\x00\x00\x00\x00": false,
	} {
		from := strings.NewReader(sent + "more")
		greeting, marked, err := ReadGreeting(from)
		if rest := must(io.ReadAll(from)); err != nil || marked != want || len(greeting) > 129 || string(greeting)+string(rest) != sent+"more" {
			t.Errorf("%.50q: %v after %d bytes, %v", sent, marked, len(greeting), err)
		}
	}
	if greeting, marked, err := ReadGreeting(strings.NewReader("AMQP")); err != nil || marked || string(greeting) != "AMQP" {
		t.Errorf("a short greeting of another protocol: %q, %v, %v", greeting, marked, err)
	}
	if _, marked, err := ReadGreeting(strings.NewReader(settings(Mark)[:35])); err == nil || marked {
		t.Errorf("half a greeting: %v, %v", marked, err)
	}
}
