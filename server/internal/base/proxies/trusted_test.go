package proxies

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

func trust(t testing.TB, list string) Trusted {
	t.Helper()
	trusted, err := Parse(list)
	if err != nil {
		t.Fatal(err)
	}
	return trusted
}

func TestParse(t *testing.T) {
	t.Parallel()
	if got := fmt.Sprint(trust(t, " 10.0.0.7, 10.0.8.0/24,,::ffff:10.1.1.1,fd00::/8,::1")); got != "[10.0.0.7/32 10.0.8.0/24 10.1.1.1/32 fd00::/8 ::1/128]" {
		t.Error(got)
	}
	for list, want := range map[string]string{
		"proxy.example": "neither", "10.0.0.7:80": "without name and port", "10.0.0.0/33": "neither", "::ffff:10.0.0.0/104": "neither",
		"10.0.0.7,0.0.0.0/0": "every caller", "::/0": "every caller", "10.0.0.7/8": "write 10.0.0.7 or 10.0.0.0/8",
	} {
		if _, err := Parse(list); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", list, err, want)
		}
	}
}

func TestCallerIsTheRightmostStranger(t *testing.T) {
	t.Parallel()
	trusted := trust(t, "10.0.0.0/24")
	for _, tc := range []struct{ remote, headers, want string }{
		{"10.0.0.1:5", "192.0.2.1", "192.0.2.1:5"},
		{"[::ffff:10.0.0.1]:5", "::ffff:192.0.2.1", "192.0.2.1:5"},
		{"10.0.0.1:5", "198.51.100.6, 192.0.2.1, 10.0.0.2", "192.0.2.1:5"},
		{"10.0.0.1:5", "198.51.100.6|192.0.2.1,|10.0.0.2", "192.0.2.1:5"},
		{"10.0.0.1:5", "nonsense, 192.0.2.1:77", "192.0.2.1:77"},
		{"10.0.0.1:5", "2001:db8::1", "[2001:db8::1]:5"},
		{"10.0.0.1:5", "[2001:db8::1]", "[2001:db8::1]:5"},
		{"10.0.0.1:5", "[fe80::1%any text]:77", "[fe80::1]:77"},
		{"10.0.0.1:5", "10.0.0.3, 10.0.0.2", "10.0.0.3:5"},
		{"10.0.0.1:5", "198.51.100.6, unknown, 10.0.0.2", "10.0.0.2:5"},
		{"10.0.0.1:5", "", "10.0.0.1:5"},
		{"10.0.1.1:5", "192.0.2.1", ""},
		{"pipe", "192.0.2.1", ""},
	} {
		f, ok := Of(trusted.Mark(t.Context(), tc.remote, nil, strings.Split(tc.headers, "|")))
		if f.Caller != tc.want || ok != (tc.want != "") || ok && f.Proxy != tc.remote {
			t.Errorf("%q from %s: %+v, want %s", tc.headers, tc.remote, f, tc.want)
		}
	}
	if f, ok := Of(trusted.Mark(t.Context(), "10.0.0.1:5", nil, nil)); ok {
		t.Errorf("the proxy's own request: %+v", f)
	}
	// A proxy that passes TCP on does not see the header, so the caller has written it.
	local := &arrival{proxy: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 5}}
	if f, _ := Of(trusted.Mark(t.Context(), "192.0.2.1:7", local, []string{"198.51.100.6"})); f != (Forwarded{"192.0.2.1:7", "10.0.0.1:5"}) {
		t.Errorf("behind a PROXY header: %+v", f)
	}
}

// Nothing that a caller writes changes the address that its proxy appends.
func FuzzForwardedFor(f *testing.F) {
	for _, seed := range []string{"", "10.0.0.2", "[::1", ",,", "127.0.0.1:1, unknown"} {
		f.Add(seed)
	}
	trusted := trust(f, "10.0.0.0/24")
	f.Fuzz(func(t *testing.T, own string) {
		if got, _ := Of(trusted.Mark(t.Context(), "10.0.0.1:5", nil, []string{own + ", 192.0.2.1"})); got.Caller != "192.0.2.1:5" {
			t.Errorf("the caller is %s", got.Caller)
		}
		if got, _ := Of(trusted.Mark(t.Context(), "10.0.0.1:5", nil, []string{own})); !addressOf(got.Caller).IsValid() {
			t.Errorf("the caller is %q", got.Caller)
		}
	})
}
