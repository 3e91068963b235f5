package server

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

func (c *Config) setsUp() bool { return c.hasFirstContent() || c.SetupOpen }

// hasFirstContent reports whether a setting gives a new realm its definition, users or queues. Unlike these, setup_open counts at each start.
func (c *Config) hasFirstContent() bool {
	return c.SetupRealm != "" || c.SetupUser != "" || c.SetupDefinitions != ""
}

// AwaitsSetup reports whether the configuration has the settings of a setup, and its data directory does not know a realm that is set up.
// Only then does the server read the files that these settings name.
func (c *Config) AwaitsSetup() bool { return c.setsUp() && !c.storedView().IsSetUp() }

// storedView returns what the data directory knows of its realm, or nil.
func (c *Config) storedView() *catalog.View {
	stored, err := os.ReadFile(filepath.Join(c.Data, catalog.ViewFile))
	if err != nil {
		return nil
	}
	v, _ := catalog.DecodeView(stored) // the server replaces a damaged one
	return v
}

// validateSetup returns the settings that contradict each other. Package embedded checks the password and the files, if it needs them.
func (c *Config) validateSetup(source func(key string) string) (errs []error) {
	refuse := func(wrong bool, key, text string) {
		if wrong {
			errs = append(errs, fmt.Errorf("%s: %s", source(key), text))
		}
	}
	const noUser = "the password has no user; set PERDURE_SETUP_USER or --setup-user"
	refuse(c.SetupUser == "" && c.SetupPassword != "", "setup_password", noUser)
	refuse(c.SetupUser == "" && c.SetupPasswordFile != "", "setup_password_file", noUser)
	refuse(c.SetupPassword != "" && c.SetupPasswordFile != "", "setup_password_file", source("setup_password")+" gives a password too; remove one of them")
	refuse(c.SetupOpen && c.SetupUser != "", "setup_open", "an open realm has no users, and "+source("setup_user")+" names one; remove one of them")
	refuse(c.SetupDefinitions != "" && c.ListenAMQP == "", "setup_definitions", "the import needs an AMQP listener; also give --listen-amqp")
	refuse(strings.Contains(c.SetupUser, ":"), "setup_user", "the name has a colon; give only the user here, and the password by itself")
	if c.SetupUser != "" && !strings.Contains(c.SetupUser, ":") {
		if err := cmp.Or(noVariable(c.SetupUser), realm.ValidName(c.SetupUser)); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", source("setup_user"), err))
		}
	}
	return errs
}

func (c *Config) setupWarnings() (list []string) {
	if c.SetupUser != "" && isOpen(c.storedView()) {
		list = append(list, "setup_user is set, but the realm has a definition without security already, so everyone who can connect may do everything")
	}
	if c.SetupDefinitions != "" && c.Load {
		list = append(list, "with load, the saved states have the queues, so setup_definitions adds only virtual hosts and users")
	}
	if c.SetupUser != "" && c.Load {
		list = append(list, "load restores no passwords, so those of the setup are valid in a new realm; if you had changed or deleted one, do that again")
	}
	return list
}

func isOpen(v *catalog.View) bool { return v != nil && v.Realm != nil && v.Realm.Security == nil }
