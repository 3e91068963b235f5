package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/fault"
)

// configKinds are the kinds of file that a configuration may be in.
var configKinds = []string{".yaml", ".yml", ".json", ".toml"}

// layers merges the sources of a configuration. It records the name by which each value
// was given.
type layers struct {
	values  *viper.Viper
	flags   map[string]*pflag.Flag // by key
	sources map[string]string      // by key, for values that are not defaults
	errs    []error
}

func newLayers(f *pflag.FlagSet) *layers {
	l := &layers{values: viper.New(), flags: map[string]*pflag.Flag{}, sources: map[string]string{}}
	f.VisitAll(func(flag *pflag.Flag) {
		if key := keyOf(flag); key != "config" && key != "help" {
			l.flags[key] = flag
			l.values.SetDefault(key, flag.DefValue)
		}
	})
	return l
}

// keyOf is the name of a flag's value in files.
func keyOf(f *pflag.Flag) string { return strings.ReplaceAll(f.Name, "-", "_") }

func (l *layers) bad(format string, args ...any) {
	l.errs = append(l.errs, fmt.Errorf(format, args...))
}

func (l *layers) keys() []string { return slices.Sorted(maps.Keys(l.flags)) }

// source returns the name by which the value of a key was given, or could be given.
func (l *layers) source(key string) string {
	if s := l.sources[key]; s != "" {
		return s
	}
	return "--" + l.flags[key].Name
}

// set overrides the value of a key, if the new one is valid. It ignores white space
// around the value, which comes from the file or the variable.
func (l *layers) set(key, value, source string) {
	given := value
	value = strings.TrimSpace(value)
	if (key == "data" || key == "state_dir") && value != given && isDir(given) && !isDir(value) {
		l.bad("%s: directory %q has a space or the end of a line in its name; rename it to %q", source, given, value)
		return
	}
	if key == "setup_password" { // spaces may be a part of it
		value = strings.TrimRight(given, "\r\n")
	}
	if key == "log_level" || key == "log_format" {
		value = strings.ToLower(value)
	}
	if l.isBool(key) {
		switch strings.ToLower(value) {
		case "true", "1", "t":
			value = "true"
		case "false", "0", "f":
			value = "false"
		default:
			l.bad("%s: %q is neither true nor false; write true or false", source, value)
			return
		}
	}
	switch l.flags[key].Value.Type() {
	case "duration":
		if _, err := time.ParseDuration(value); err != nil {
			l.bad("%s: %q is not a time; write one such as 30m or 24h", source, value)
			return
		}
	case "int":
		n, err := strconv.Atoi(value)
		if err != nil {
			l.bad("%s: %q is not a whole number", source, value)
			return
		}
		value = strconv.Itoa(n) // a leading zero would mean octal
	}
	l.values.Set(key, value)
	l.sources[key] = source
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

func (l *layers) isBool(key string) bool { return l.flags[key].Value.Type() == "bool" }

// readEnvironment takes values from environment variables. An empty variable counts as
// unset.
func (l *layers) readEnvironment(env map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(env)) {
		name := variablePrefix + strings.ToUpper(key)
		switch {
		case key == "config" || strings.TrimSpace(env[key]) == "":
		case l.flags[key] != nil:
			l.set(key, env[key], name)
		case key == "init_trusted_proxies", key == "init_plain_logins":
			// of perdure init
		case strings.HasPrefix(key, "client_tls_"), slices.Contains([]string{"client_user", "client_password", "client_password_file", "client_token_file"}, key):
			// of commands that connect to servers
		case strings.HasPrefix(key, "bench_"), key == "secure", key == "backup_file", key == "backup_keep_last":
			// of perdure bench, perdure dev and the commands for backups, although they resemble keys
		default:
			// A name that resembles no key belongs to another command, such as
			// PERDURE_CONNECT.
			if near := fault.Nearest(key, l.meantBy(key)); near != "" {
				l.bad("environment: %s is not known; did you mean %q?", name, variablePrefix+strings.ToUpper(near))
			}
		}
	}
}

// meantBy returns the keys that an unknown variable may misspell. Those of the setup resemble many variables
// with which servers have always started, such as PERDURE_NEW_PASSWORD_FILE.
func (l *layers) meantBy(unknown string) []string {
	return slices.DeleteFunc(l.keys(), func(key string) bool { return strings.HasPrefix(key, "setup_") && !strings.HasPrefix(unknown, "set") })
}

const variablePrefix = "PERDURE_"

// environment returns the PERDURE_ variables by key.
func environment(environ []string) map[string]string {
	env := map[string]string{}
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		if key, ok := strings.CutPrefix(name, variablePrefix); ok {
			env[strings.ToLower(key)] = value
		}
	}
	return env
}

// readFile takes values from a file. It returns an error only if nothing could be read.
func (l *layers) readFile(file string) error {
	if kind := filepath.Ext(file); !slices.Contains(configKinds, strings.ToLower(kind)) {
		return fmt.Errorf("config: %s: unknown kind of file; its name must end with %s", file, strings.Join(configKinds, ", "))
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("config: %s does not exist", file)
	} else if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("config: %w; the user that runs the server must be able to read it, and the files that it names", err)
	} else if err != nil {
		return fmt.Errorf("config: %w", err)
	}
	kind := strings.ToLower(filepath.Ext(file)[1:])
	values, err := decodeConfig(kind, text)
	if err != nil {
		return fmt.Errorf("config: %s %w", file, err)
	}
	written := map[string]string{} // keys of the file, whose case does not matter
	for _, name := range slices.Sorted(maps.Keys(values)) {
		key := strings.ToLower(name)
		switch first, again := written[key]; {
		case again:
			l.bad("config: %s: %s and %s are one key; remove one of them", file, first, name)
		case l.flags[key] == nil:
			l.unknown(file, []string{name}, values[name])
		default:
			l.readKey(fmt.Sprintf("config: %s: %s", file, name), key, values[name])
		}
		written[key] = name
	}
	return nil
}

// decodeConfig parses a file of the given kind, in the encoding in which its user saved
// it. The caller puts the name of the file before its errors.
func decodeConfig(kind string, saved []byte) (map[string]any, error) {
	text, err := usertext.Decode(saved)
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", err)
	}
	text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)))
	decoder, err := viper.NewCodecRegistry().Decoder(kind)
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", err)
	}
	values := map[string]any{}
	if err = decoder.Decode(text, values); err == nil && kind == "json" {
		err = repeatedKey(text)
	}
	if err != nil {
		cause := parserText(err)
		if line, _, char := realm.OddSpace(string(text)); line > 0 {
			cause += fmt.Sprintf("; line %d has a character that only looks like a space (U+%04X): type a space", line, char)
		}
		return nil, fmt.Errorf("is not valid %s: %s", strings.ToUpper(kind), cause)
	}
	return values, nil
}

// repeatedKey finds a key that occurs twice in a JSON object: the JSON decoder would
// silently take the last. The decoders of YAML and TOML refuse such keys themselves.
func repeatedKey(text []byte) error {
	in, seen := json.NewDecoder(bytes.NewReader(text)), map[string]bool{}
	if _, err := in.Token(); err != nil { // the brace
		return err
	}
	for in.More() {
		key, err := in.Token()
		if err != nil {
			return err
		}
		if name := fmt.Sprint(key); seen[name] {
			return fmt.Errorf("key %q is given twice; remove one of them", name)
		} else {
			seen[name] = true
		}
		var value json.RawMessage
		if err := in.Decode(&value); err != nil {
			return err
		}
	}
	return nil
}

// parserText returns a parser's error without the name of the parser's library.
func parserText(err error) string {
	text := err.Error()
	for _, prefix := range []string{"yaml: ", "json: ", "toml: ", "unmarshal errors:\n  "} {
		text = strings.TrimPrefix(text, prefix)
	}
	return strings.ReplaceAll(text, "\n", " ")
}

// readKey takes one value from a file.
func (l *layers) readKey(source, key string, value any) {
	if _, text := value.(string); key == "setup_password" && value != nil && !text {
		l.bad("%s: write the password in quotes", source) // the errors below would show it
		return
	}
	switch v := value.(type) {
	case nil: // the key has no value
	case string:
		l.set(key, v, source)
	case bool:
		if l.isBool(key) {
			l.set(key, fmt.Sprint(v), source)
			return
		}
		l.bad("%s: %v is no text; write it in quotes", source, v)
	case []any, map[string]any:
		what := "a list"
		if _, table := v.(map[string]any); table {
			what = "keys and values"
		}
		example := `one text, as in "text"`
		switch {
		case l.isBool(key):
			example = "true or false"
		case key == "core":
			example = "one text, as in s1=127.0.0.1:7401,s2=127.0.0.1:7411,s3=127.0.0.1:7421"
		}
		l.bad("%s: it has %s; write %s", source, what, example)
	default: // a number, a time
		if kind := l.flags[key].Value.Type(); kind == "int" || kind == "duration" || strings.HasPrefix(key, "listen") {
			l.set(key, fmt.Sprint(v), source)
			return
		}
		if l.isBool(key) {
			l.bad("%s: %v is neither true nor false; write true or false", source, v)
			return
		}
		l.bad("%s: %v is no text; write it in quotes", source, v)
	}
}

// unknown reports a key that does not exist; for a table, each key in it.
func (l *layers) unknown(file string, path []string, value any) {
	table, _ := value.(map[string]any)
	for _, inner := range slices.Sorted(maps.Keys(table)) {
		l.unknown(file, append(slices.Clip(path), inner), table[inner])
	}
	if len(table) > 0 {
		return
	}
	name := strings.Join(path, ".")
	l.bad("config: %s: unknown key %q%s", file, name, fault.Suggest(strings.ToLower(name), l.keys()))
}
