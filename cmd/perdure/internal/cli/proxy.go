package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
)

// proxyValue is the value of --proxy.
type proxyValue struct{ *client.Proxy }

// ProxyFlag declares --proxy.
func ProxyFlag(cmd *cobra.Command, p *client.Proxy) {
	cmd.Flags().Var(proxyValue{p}, "proxy", "work through another server if one cannot be reached, always, or never")
	Choices(cmd, "proxy", "fallback", "always", "never")
}

func (v proxyValue) String() string {
	if v.Proxy == nil { // pflag asks for the text of the zero value
		return ""
	}
	return v.Proxy.String()
}

// Set implements [pflag.Value].
func (v proxyValue) Set(name string) error {
	p, err := client.ParseProxy(name)
	if err != nil {
		return fmt.Errorf("%q is not fallback, always or never", name)
	}
	*v.Proxy = p
	return nil
}

// Type implements [pflag.Value].
func (proxyValue) Type() string { return "fallback|always|never" }
