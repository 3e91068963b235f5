package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store/statefile"
)

// A cluster whose stores have several storage classes consists of parts, and each part has its own
// state files. The commands here take the name of the cluster, and do their work for each part.

// partNames returns the names with which requests name the parts of all clusters.
func partNames(r *realm.Realm) (names []string) {
	split := r.Split()
	for i := range split.Clusters {
		names = append(names, split.Request(&split.Clusters[i]))
	}
	return names
}

// saveParts calls save for each part of a cluster, with the stores that the options choose.
func saveParts(ctx context.Context, c *client.Client, cluster string, o *saveOptions, save func(name string, o *saveOptions) ([]SavedFile, error)) ([]SavedFile, error) {
	parts, err := admin.New(c).PartsToSave(ctx, cluster, o.stores)
	if err != nil {
		return nil, err
	}
	if parts[0].Of == 1 {
		return save(cluster, o)
	}
	files := []SavedFile{}
	for _, chosen := range parts {
		name, part := chosen.Name, *o
		part.stores = chosen.Stores
		if o.output != "" && len(parts) > 1 {
			part.output = partFile(o.output, name)
		}
		saved, err := save(name, &part)
		for _, f := range saved {
			f.Cluster = name
			files = append(files, f)
		}
		if err != nil {
			return files, fmt.Errorf("%s: %w", name, err)
		}
	}
	return files, nil
}

// partFile returns the name of the file for a part: main.async.state instead of main.state.
func partFile(file, part string) string {
	ext := filepath.Ext(file)
	return strings.TrimSuffix(file, ext) + "." + part[strings.LastIndexByte(part, '/')+1:] + ext
}

// partLoad is what a command loads into one part of a cluster.
type partLoad struct {
	cluster string
	options *loadOptions
}

// loadParts divides the stores of a file among the parts of a cluster.
func loadParts(ctx context.Context, c *client.Client, cluster string, o *loadOptions) ([]partLoad, error) {
	parts, err := admin.New(c).Parts(ctx, cluster)
	if err != nil || len(parts) == 1 {
		return []partLoad{{cluster, o}}, err
	}
	all := o.source
	all.stores = nil
	open, err := all.opener(ctx, c)
	if err != nil {
		return nil, err
	}
	in, err := open()
	if err != nil {
		return nil, err
	}
	r, err := statefile.NewReader(in)
	if err = errors.Join(err, in.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", o.source.file, err)
	}
	chosen := map[string][]string{} // by part
	for _, s := range r.Manifest().Stores {
		if len(o.source.stores) > 0 && !slices.Contains(o.source.stores, s.Name) {
			continue
		}
		to := cmp.Or(o.renamed[s.Name], s.Name)
		part := admin.PartWith(parts, to)
		if part == "" {
			return nil, cli.Failuref("NO_SUCH_STORE", "cluster %s has no store %q; --map %s=STORE loads it under another name, --store leaves it out", cluster, to, s.Name)
		}
		chosen[part] = append(chosen[part], s.Name)
	}
	var list []partLoad
	for _, p := range parts {
		name := p.Name
		if len(chosen[name]) == 0 {
			continue
		}
		part := *o
		part.renamed = map[string]string{}
		for _, s := range chosen[name] {
			if to, ok := o.renamed[s]; ok {
				part.renamed[s] = to
			}
		}
		if len(chosen[name]) < len(r.Manifest().Stores) {
			part.source.stores = chosen[name]
		}
		list = append(list, partLoad{name, &part})
	}
	if len(list) == 0 {
		return []partLoad{{parts[0].Name, o}}, nil // the load reports what is wrong with the file
	}
	return list, nil
}

// abortLoads ends the loads into the parts of a cluster.
func abortLoads(ctx context.Context, c *client.Client, cluster string) error {
	parts, err := admin.New(c).Parts(ctx, cluster)
	if err != nil {
		return err
	}
	ended := false
	var none error
	for _, part := range parts {
		err := admin.New(c).AbortLoad(ctx, part.Name)
		switch {
		case err == nil:
			ended = true
		case errors.Is(err, client.ErrNoSuchLoad):
			none = err
		default:
			return err
		}
	}
	if ended {
		return nil
	}
	return none
}
