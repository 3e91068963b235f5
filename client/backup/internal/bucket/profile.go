package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// withProfile adds the object store that a profile of AWS's config file names, with its region and its CA. Variables come first.
// The default profile counts only if it also gives the credentials: other keys are not meant for its store.
func (v variables) withProfile() (variables, error) {
	name, file := v.get("AWS_PROFILE"), v.get("AWS_CONFIG_FILE")
	if home := v.get("HOME", "USERPROFILE"); file == "" && home != "" {
		file = filepath.Join(home, ".aws", "config")
	}
	otherKeys := v.get("AWS_ACCESS_KEY_ID") != "" || v.role() != nil
	if file == "" || name == "" && otherKeys || v.get("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL") != "" {
		return v, nil
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) || err != nil && v.get("AWS_CONFIG_FILE") == "" && v.get("AWS_SHARED_CREDENTIALS_FILE") != "" {
		return v, nil // a service may be kept out of its home
	}
	if err != nil {
		return nil, fmt.Errorf("the profile cannot be read; correct that, or set AWS_ENDPOINT_URL: %w", err)
	}
	sections := parseConfig(string(text))
	profile := sections["profile "+cmp.Or(name, "default")]
	ofS3 := cmp.Or(sections["services "+profile["services"]]["s3.endpoint_url"], profile["s3.endpoint_url"])
	if ofS3 == "" && profile["endpoint_url"] == "" {
		return v, nil // AWS tells the region of the bucket, which may be another than the profile's
	}
	return slices.Concat(v, variables{
		"AWS_ENDPOINT_URL=" + profile["endpoint_url"],
		"AWS_ENDPOINT_URL_S3=" + ofS3,
		"AWS_REGION=" + cmp.Or(v.get("AWS_REGION", "AWS_DEFAULT_REGION"), profile["region"]),
		"AWS_CA_BUNDLE=" + cmp.Or(v.get("AWS_CA_BUNDLE"), profile["ca_bundle"]),
	}), nil
}

// parseConfig returns the values of each section. A key that is indented below "s3 =" is called s3.KEY.
func parseConfig(text string) map[string]map[string]string {
	sections, values := map[string]map[string]string{}, map[string]string{}
	parent, parentIndent := "", 0
	for raw := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		line := strings.TrimSpace(raw)
		key, value, _ := strings.Cut(line, "=")
		value, _, _ = strings.Cut(value, " #")
		key, value = strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value)
		switch indent := strings.Index(raw, line); {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '[':
			head, _, _ := strings.Cut(line[1:], "]")
			head = strings.Join(strings.Fields(strings.ReplaceAll(head, `"`, "")), " ")
			if head == "default" {
				head = "profile default"
			}
			if sections[head] == nil {
				sections[head] = map[string]string{}
			}
			values, parent = sections[head], ""
		case parent != "" && indent > parentIndent:
			values[parent+"."+key] = value
		case value == "":
			parent, parentIndent = key, indent
		default:
			values[key], parent = value, ""
		}
	}
	return sections
}
