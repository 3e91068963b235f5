package realmcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

func realmCanICommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "can-i USER PERMISSION [ENDPOINT|CLUSTER]",
		Short: "Say whether a user may do something, and why",
		Long: "Looks into the section security of the newest definition, or of --file. PERMISSION is one of\n" +
			strings.Join(realm.Permissions(), ", ") + ".\n" +
			"The first four need an endpoint, administer needs a cluster, or none for all clusters. The command\n" +
			"ends with 0 if the user may, and with 1 if not. If the endpoint shares its store or has the key durables,\n" +
			"the answer also says which durables the user reaches. --durable asks about one of them.",
		Example: "  perdure realm can-i alice publish orders\n" +
			"  perdure realm can-i alice subscribe orders --durable kitchen\n" +
			"  perdure realm can-i admin write-realm --file realm.yaml\n" +
			"  perdure realm can-i bob administer main --role operators",
		Args: cobra.RangeArgs(2, 3),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			switch {
			case len(args) == 0:
				return p.Complete("USER", cmd, prefix)
			case len(args) == 1:
				return realm.Permissions(), cobra.ShellCompDirectiveNoFileComp
			case len(args) == 2 && (args[1] == realm.MayAdminister.String() || args[1] == realm.MayCoordinate.String()):
				return p.Complete("CLUSTER", cmd, prefix)
			case len(args) == 2:
				return p.Complete("ENDPOINT", cmd, prefix)
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
	}
	conn := cli.ConnectionFlags(cmd)
	output := cli.OutputFlag(cmd)
	path := cmd.Flags().String("file", "", "look into this definition instead of the newest one")
	roles := cmd.Flags().StringSlice("role", nil, "a role that the user's token has")
	durable := cmd.Flags().String("durable", "", "a durable that the user wants to use through the endpoint")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		may, err := realm.ParsePermission(args[1])
		if err != nil {
			return cli.Usagef(cmd, "%v", err)
		}
		args = append(args, "")
		onRealm := may == realm.MayReadRealm || may == realm.MayWriteRealm || may == realm.MayBackup
		if onRealm != (args[2] == "") && may != realm.MayAdminister {
			return cli.Usagef(cmd, "%s concerns %s", may, map[bool]string{true: "an endpoint; name one", false: "the realm; name no object"}[args[2] == ""])
		}
		if *durable != "" && (args[2] == "" || may.OnCluster()) {
			return cli.Usagef(cmd, "%s does not concern an endpoint; remove --durable", may)
		}
		var r *realm.Realm
		if *path != "" {
			f, err := readFile(p, *path)
			if err != nil {
				return err
			}
			r = f.Parsed
		} else {
			if err := conn.Check(cmd); err != nil {
				return err
			}
			err := conn.Call(cmd.Context(), "realm can-i", func(ctx context.Context, c *client.Client) (err error) {
				r, err = cli.Definition(ctx, c, 0, "")
				return err
			})
			if err != nil {
				return err
			}
		}
		a, err := judge(r, realm.Subject{Name: args[0], Roles: *roles}, may, args[2], *durable)
		if err != nil {
			return err
		}
		err = p.Printf(*output, a, "%s\n", usertext.Shown(map[bool]string{true: "yes: ", false: "no: "}[a.Allowed]+a.Reason))
		if err == nil && !a.Allowed {
			err = &cli.AlreadyReported{Err: fmt.Errorf("%s may not %s", args[0], may)}
		}
		return err
	}
	return cmd
}

// answer is the result of realm can-i.
type answer struct {
	Allowed    bool   `json:"allowed"`
	Permission string `json:"permission"`
	Reason     string `json:"reason"`
}

// judge says whether someone may do something with an endpoint or cluster of that name. durable
// may be empty.
func judge(r *realm.Realm, who realm.Subject, may realm.Permission, name, durable string) (answer, error) {
	on, what := realm.Object{}, ""
	var endpoint *realm.Endpoint
	switch {
	case may.OnCluster():
		on.Cluster, what = name, " cluster "+name
		if name == "" {
			what = " all clusters"
		} else if r.Cluster(name) == nil {
			return answer{}, fmt.Errorf("the realm has no cluster %q", name)
		}
	case name != "":
		what = " on endpoint " + name
		for _, e := range r.Endpoints {
			if c, s := r.Store(e.Store); e.Name == name {
				on, endpoint = realm.Object{Endpoint: name, Store: s.Name, Cluster: c.Name}, &e
			}
		}
		if on.Endpoint == "" {
			return answer{}, fmt.Errorf("the realm has no endpoint %q", name)
		}
	}
	if r.Security != nil {
		for _, role := range who.Roles {
			if !slices.ContainsFunc(r.Security.Roles, func(x realm.Role) bool { return x.Name == role }) {
				return answer{}, fmt.Errorf("the realm has no role %q", role)
			}
		}
	}
	a := answer{Permission: may.String()}
	g, role, ok := r.Security.Grant(who, may, on)
	a.Allowed = ok
	switch {
	case r.Security == nil:
		a.Reason = "the definition has no section security, so everyone who can connect may do everything"
	case !ok && may == realm.MayBackup && administersAll(r, who):
		a.Allowed, a.Reason = true, who.Name+" lacks the permission backup, but has write-realm, and administer on each cluster; these suffice"
	case !ok:
		a.Reason = fmt.Sprintf("no grant lets %s %s%s", who.Name, may, what)
		if !slices.ContainsFunc(r.Security.Users, func(u realm.User) bool { return u.Name == who.Name }) {
			a.Reason += "; the definition does not list that user"
		}
	case role == "":
		a.Reason = fmt.Sprintf("%s has %s", who.Name, g)
	default:
		a.Reason = fmt.Sprintf("%s has the role %s, which has %s", who.Name, role, g)
	}
	if v := r.VirtualStores()[on.Store]; v != nil && !ok {
		for g := range r.Security.GrantsIn(who, v.Name) {
			a.Reason += fmt.Sprintf("; but over AMQP, %s has %s", who.Name, g)
		}
	}
	switch {
	case endpoint == nil || may == realm.MayPublish && durable == "":
	case ok && (durable == "" || endpoint.Reaches(durable)):
		a.Reason += reach(r, endpoint, may)
	case ok && may == realm.MayPublish:
		a.Reason += fmt.Sprintf("; the user cannot name durable %s, but a message goes to every durable of store %s that matches it, and changes its keys", durable, endpoint.Store)
	case ok:
		a.Allowed, a.Reason = false, fmt.Sprintf("endpoint %s does not reach durable %s", name, durable)
		fallthrough
	default:
		a.Reason += detour(r, who, may, endpoint, durable)
	}
	return a, nil
}

// administersAll reports whether someone may read the users, and save each cluster.
func administersAll(r *realm.Realm, who realm.Subject) bool {
	return r.Security.Allows(who, realm.MayWriteRealm, realm.Object{}) && !slices.ContainsFunc(r.Clusters, func(c realm.Cluster) bool {
		return !r.Security.Allows(who, realm.MayAdminister, realm.Object{Cluster: c.Name})
	})
}

// reach describes what a permission on an endpoint covers, as the end of an answer.
func reach(r *realm.Realm, e *realm.Endpoint, may realm.Permission) string {
	shared := slices.ContainsFunc(r.Endpoints, func(o realm.Endpoint) bool { return o.Store == e.Store && o.Name != e.Name })
	switch {
	case !e.Confined && !shared:
		return ""
	case !e.Confined:
		return "; the endpoint reaches all durables of store " + e.Store
	}
	text := "; the endpoint reaches only the durables [" + strings.Join(e.Own(), ", ") + "]"
	if may == realm.MayCreateDurables && len(e.Templates) > 0 {
		text += ", but a new one may want every message of store " + e.Store
	}
	return text
}

// detour names another endpoint through which someone has what an endpoint denies, as the end of an
// answer. Without a durable, the question concerns those of the endpoint.
func detour(r *realm.Realm, who realm.Subject, may realm.Permission, e *realm.Endpoint, durable string) string {
	wanted := e.Own()
	if durable != "" {
		wanted = []string{durable}
	}
	for _, o := range r.Endpoints {
		if o.Store != e.Store || o.Name == e.Name || !r.Security.Allows(who, may, realm.Object{Endpoint: o.Name, Store: o.Store}) {
			continue
		}
		if !o.Confined {
			return fmt.Sprintf("; but %s has that permission on endpoint %s, which reaches all durables of store %s", who.Name, o.Name, o.Store)
		}
		if i := slices.IndexFunc(wanted, o.Reaches); i >= 0 {
			return fmt.Sprintf("; but %s has that permission on endpoint %s, which reaches durable %s", who.Name, o.Name, wanted[i])
		}
	}
	return ""
}
