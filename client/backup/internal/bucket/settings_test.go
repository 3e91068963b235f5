package bucket

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// The test only computes addresses, and can open no connection.
func TestWhereRequestsGo(t *testing.T) {
	config := "AWS_CONFIG_FILE=" + file(t, []byte("[default]\nendpoint_url = http://127.0.0.1:1\n"+
		"[profile ops]\r\n region=there\r\n endpoint_url = http://127.0.0.1:2 # ours\r\n"+
		"[profile split]\nservices = own\nendpoint_url = http://127.0.0.1:3\n"+
		"[services own]\ns3 =\n  endpoint_url = http://127.0.0.1:4\nsts =\n  endpoint_url = http://127.0.0.1:5\n"))
	shared := "AWS_SHARED_CREDENTIALS_FILE=" + file(t, []byte("[default]\naws_access_key_id = id\naws_secret_access_key = s\n"))
	const private = "bucket.vpce-1a2b3c4d-5e6f.s3.eu-west-1.vpce.amazonaws.com"
	for given, host := range map[string]string{
		"": "s3.dualstack.eu-west-1.amazonaws.com",
		"AWS_ENDPOINT_URL=https://s3.eu-west-1.amazonaws.com":           "s3.eu-west-1.amazonaws.com",
		"AWS_ENDPOINT_URL=https://s3.dualstack.eu-west-1.amazonaws.com": "s3.dualstack.eu-west-1.amazonaws.com",
		"AWS_ENDPOINT_URL=https://" + private:                           private,
		"AWS_ACCESS_KEY_ID= AWS_SECRET_ACCESS_KEY=":                     "127.0.0.1:1",
		"AWS_PROFILE=ops AWS_REGION=":                                   "127.0.0.1:2",
		"AWS_PROFILE=split":                                             "127.0.0.1:4",
		"AWS_PROFILE=split AWS_ENDPOINT_URL=http://127.0.0.1:6":         "127.0.0.1:6",
	} {
		p := must(Open("s3://pail", slices.Concat(keys, []string{config, shared, "AWS_REGION=eu-west-1"}, strings.Fields(given))))
		p.Dial = func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("the test has no network")
		}
		if at, err := p.core.PresignedGetObject(t.Context(), "pail", "x", time.Minute, nil); err != nil || strings.TrimPrefix(at.Host, "pail.") != host {
			t.Errorf("with %q: %v, %v; want %s", given, at, err, host)
		}
	}
}

func TestSizeOfParts(t *testing.T) {
	for memory, sizes := range map[uint64]map[uint64]int{
		0:    {0: 16, 5: 16, 20: 26, 50: 64, 100: 64, 600: 77, 750: 80, 751: 0},
		128:  {50: 16, 150: 16, 151: 0},
		512:  {20: 26, 50: 32, 301: 0},
		4096: {750: 80, 751: 0},
	} {
		for gib, mib := range sizes {
			p := &Prefix{store: &store{LeastPart: leastPart}}
			if err := p.Expect(gib<<30, memory<<20); (err != nil) != (mib == 0) || err == nil && max(p.partSize, leastPart) != mib<<20 {
				t.Errorf("in %d MiB, %d GiB get parts of %d MiB: %v", memory, gib, p.partSize>>20, err)
			}
		}
	}
}
