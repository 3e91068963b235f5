package server

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestListsOfTheConfigurationTakeLineBreaks(t *testing.T) {
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	Flags(flags)
	c, err := LoadConfig(flags, []string{
		"PERDURE_NAME=s1", "PERDURE_DATA=" + t.TempDir(),
		"PERDURE_CORE=s1=127.0.0.1:7401\r\ns2=127.0.0.2:7401,\r\ns3=127.0.0.3:7401\r\n",
		"PERDURE_HTTP_ORIGINS=https://a.example\nhttps://b.example",
		"PERDURE_OPS_HOSTS=a.example\nb.example\n",
		"PERDURE_TRUSTED_PROXIES=192.0.2.1\n\n192.0.2.2",
		"PERDURE_PLAIN_LOGINS=192.0.2.0/24\n  198.51.100.7",
		"PERDURE_ISSUER_TOKENS=https://a.example=/a\nhttps://b.example=/b",
		"PERDURE_LOG_LEVEL=info\nraft=debug",
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, list := range [][2]string{
		{c.Core, "s1=127.0.0.1:7401,s2=127.0.0.2:7401,s3=127.0.0.3:7401"},
		{c.HTTPOrigins, "https://a.example,https://b.example"},
		{c.OpsHosts, "a.example,b.example"},
		{c.TrustedProxies, "192.0.2.1,192.0.2.2"},
		{c.PlainLogins, "192.0.2.0/24,198.51.100.7"},
		{c.IssuerTokens, "https://a.example=/a,https://b.example=/b"},
		{c.LogLevel, "info,raft=debug"},
	} {
		if list[0] != list[1] {
			t.Errorf("got %q, want %q", list[0], list[1])
		}
	}
}
