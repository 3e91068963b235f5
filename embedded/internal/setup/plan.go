package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/internal/firstrealm"
	"github.com/perdure/perdure/internal/passwords"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server"
)

// largestFile bounds what a setup reads, as perdure amqp import does.
const largestFile = 512 << 20

// Plan has the settings of a setup, and the content of their files. The goroutine of Run owns it.
type Plan struct {
	config     server.Config
	hasBackups BackupFinder
	password   string
	document   []byte         // nil: the default
	broker     *rabbit.Broker // nil without setup_definitions
	logins     *rabbit.Logins

	first *catalog.SetUp // the result of compose; hashes are costly
}

// BackupFinder reports whether a place has a finished backup. It gives up after a short time.
type BackupFinder func(ctx context.Context, place string) (bool, error)

// Read reads and checks the files of a setup, so that a mistake ends the server before it has any data.
func Read(config server.Config, hasBackups BackupFinder) (*Plan, error) {
	p := &Plan{config: config, hasBackups: hasBackups, password: config.SetupPassword}
	return p, errors.Join(under("setup_user", p.readPassword()), under("setup_realm", p.readRealm()), under("setup_definitions", p.readBroker()))
}

func under(name string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("%w; the user that runs the server must be able to read that file", err)
	}
	defer f.Close() // it was only read
	data, err := io.ReadAll(io.LimitReader(f, largestFile+1))
	if len(data) > largestFile {
		return nil, fmt.Errorf("%s has more than %d MiB", path, largestFile>>20)
	}
	return data, err
}

func (p *Plan) readPassword() error {
	switch file := p.config.SetupPasswordFile; {
	case p.config.SetupUser == "":
		return nil
	case file != "":
		data, err := readFile(file)
		if err != nil {
			return err
		}
		p.password, err = usertext.SecretLine(bytes.NewReader(data))
		if err != nil {
			return under(file, err)
		}
	case p.password == "":
		return errors.New("the user has no password, and there is no default; set PERDURE_SETUP_PASSWORD or --setup-password-file")
	}
	return passwords.Check([]byte(p.password))
}

func (p *Plan) readRealm() (err error) {
	c, r := &p.config, &realm.Realm{}
	if c.SetupRealm != "" && c.SetupRealm != "default" {
		if p.document, err = readFile(c.SetupRealm); err != nil {
			return err
		}
		if c.SetupUser == "" {
			r, _, err = realm.ReadOffline(c.SetupRealm, p.document)
		} else {
			r, _, err = realm.Site{}.ReadWithAdministrator(c.SetupRealm, p.document, c.SetupUser)
		}
		if err != nil {
			return err
		}
	}
	switch secured := r.Security != nil; {
	case secured && c.SetupOpen:
		return errors.New("the definition has the section security; remove that, or setup_open")
	case !secured && c.SetupUser == "" && !c.SetupOpen:
		return errors.New("everyone who can connect could do everything; give --setup-user and a password, or say --setup-open")
	case secured && c.SetupUser == "" && c.TLSCA == "" && len(r.Security.Issuers) == 0:
		return errors.New("no one could log in and change the realm; give --setup-user and a password, or --tls-ca")
	}
	return nil
}

func (p *Plan) readBroker() error {
	file := p.config.SetupDefinitions
	if file == "" {
		return nil
	}
	data, err := readFile(file)
	if err != nil {
		return err
	}
	if p.broker, err = rabbit.Read(data, ""); err == nil {
		p.logins, err = p.broker.Logins()
	}
	return under(file, err)
}

// compose returns the first definition of a realm with these core servers, and its passwords.
func (p *Plan) compose(site realm.Site, log *slog.Logger) (_ *catalog.SetUp, err error) {
	if len(site.Core) == 0 { // such a site would add no first user
		return nil, errors.New("the server does not know the core servers yet")
	}
	typed := p.document
	if typed == nil {
		typed = []byte(firstrealm.Default("perdure", site.Core))
		if p.config.ListenAMQP != "" {
			typed = append(typed, firstrealm.VirtualHost...)
		}
	}
	first := &catalog.SetUp{File: firstrealm.Author, Hashes: map[string]string{}}
	if filepath.Base(p.config.SetupRealm) == firstrealm.OfDev {
		first.File = firstrealm.OfDev
	}
	if user := p.config.SetupUser; user == "" {
		first.Realm, first.Document, err = site.Read(p.config.SetupRealm, typed)
	} else {
		first.Hashes[user] = passwords.Hash([]byte(p.password))
		first.Realm, first.Document, err = site.ReadWithAdministrator(p.config.SetupRealm, typed, user)
	}
	if err != nil {
		return nil, err
	}
	if err := p.addBroker(first, log); err != nil {
		return nil, err
	}
	return first, nil
}

// addBroker adds the virtual hosts and users of RabbitMQ's file.
func (p *Plan) addBroker(first *catalog.SetUp, log *slog.Logger) error {
	if p.broker == nil {
		return nil
	}
	first.Importing = !p.config.Load
	added := rabbit.PlanAccess(first.Realm, p.broker.Hosts, p.logins, first.Hashes)
	for _, h := range p.broker.Hosts {
		if _, listed := virtualHost(first.Realm, h.Name); !listed && !added.Adds(h.Name) {
			return fmt.Errorf("virtual host %q of setup_definitions needs a cluster; add it to amqp.vhosts of setup_realm", h.Name)
		}
		report(log, withoutLogins(h.LeftOut), h.Warnings)
	}
	report(log, slices.Concat(withoutLogins(p.broker.LeftOut), added.Lacking, p.logins.Needless), added.Warnings)
	for _, step := range added.Changes {
		if step.Login != nil {
			first.Hashes[step.Name] = step.Login.Hash()
		}
	}
	document, err := realm.SetAccess(first.File, first.Document, added.Hosts, added.Users)
	if err == nil {
		first.Realm, first.Document, err = realm.Read(first.File, document)
	}
	return err
}

func virtualHost(r *realm.Realm, name string) (_ realm.VirtualHost, listed bool) {
	for _, v := range r.VirtualHosts {
		if v.Name == name {
			return v, true
		}
	}
	return realm.VirtualHost{}, false
}

func withoutLogins(all []rabbit.Omission) []rabbit.Omission {
	return slices.DeleteFunc(slices.Clone(all), rabbit.Omission.OfLogins)
}

func report(log *slog.Logger, omissions []rabbit.Omission, notes []string) {
	for _, o := range omissions {
		log.Warn("the setup leaves out a definition of RabbitMQ", "vhost", o.VHost, "kind", o.Kind, "name", o.Name, "why", o.Why)
	}
	for _, text := range notes {
		log.Warn("the setup has a note on RabbitMQ's definitions", "note", text)
	}
}
