package tlscmd

import (
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/certs"
)

// CertificateView is a certificate in the output of `tls show -o json`.
type CertificateView struct {
	File      string    `json:"file"`
	Name      string    `json:"name"`
	Hosts     []string  `json:"hosts"`
	Authority string    `json:"authority"` // that signed it
	Until     time.Time `json:"valid_until"`
	Expired   bool      `json:"expired"`
}

func showCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show FILE...",
		Short:   "Show whom certificates are for, and how long they are valid",
		Long:    "Reads .crt files. The command ends with 4 if a certificate has expired.",
		Example: "  perdure tls show tls/s1/*.crt",
		Args:    cli.AtLeastArgs(1, "give the FILE of a certificate"),
	}
	output := cli.OutputFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		var list []CertificateView
		for _, file := range args {
			text, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			found, err := certs.Parse(text)
			if err != nil {
				return fmt.Errorf("%s: %w", file, err)
			}
			for _, c := range found {
				list = append(list, CertificateView{file, c.Subject.CommonName, hostsOf(c), c.Issuer.CommonName, c.NotAfter.UTC(), time.Now().After(c.NotAfter)})
			}
		}
		if err := showCertificates(p, *output, list); err != nil {
			return err
		}
		if slices.ContainsFunc(list, func(c CertificateView) bool { return c.Expired }) {
			return &cli.NeedsAttention{What: "a certificate has expired; issue a new one"}
		}
		return nil
	}
	return cmd
}

func showCertificates(p *cli.Program, format cli.Format, list []CertificateView) error {
	return p.Print(format, list, func(w io.Writer) {
		var rows [][]any
		for _, c := range list {
			until := c.Until.Format("2006-01-02 15:04 UTC")
			if c.Expired {
				until += ", expired"
			}
			rows = append(rows, []any{c.File, c.Name, strings.Join(c.Hosts, " "), c.Authority, until})
		}
		cli.PrintTable(w, []string{"file", "name", "hosts", "signed by", "valid until"}, rows)
	})
}

// hostsOf returns the names and addresses for which a certificate is valid. It never returns nil.
func hostsOf(c *x509.Certificate) []string {
	hosts := append([]string{}, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}
