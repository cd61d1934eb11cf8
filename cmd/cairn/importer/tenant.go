package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// defaultTenant stands for a store's default tenant under --tenant-prefix. Without a prefix of their own, its streams
// could fall under that of another tenant.
const defaultTenant = "_default"

// tenant keeps the names of a record's tenant apart from those of others. At most one field is set.
type tenant struct{ prefix, suffix string }

// tenantOf returns the tenant of a record. asPrefix is the value of --tenant-prefix.
func (s *store) tenantOf(r record, asPrefix bool) (tenant, error) {
	id := textOf(r, s.tenant)
	if slices.Contains(s.noTenant, id) {
		id = ""
	}
	switch {
	case !asPrefix && id == "":
		return tenant{}, nil
	case !asPrefix:
		return tenant{suffix: "@" + id}, nil
	case strings.ContainsAny(id, ".*-") || id == defaultTenant:
		return tenant{}, fmt.Errorf("the tenant %q would have no prefix or categories of its own, because it contains '.', '-' or '*' or is reserved: "+
			"change it in the query, for example with replace(%s, '-', '')", id, s.tenant)
	}
	return tenant{prefix: cmp.Or(id, defaultTenant) + "."}, nil
}

func (t tenant) stream(name string) string { return t.prefix + name + t.suffix }

// tag adds the tenant to the value of a tag such as student:17.
func (t tenant) tag(tag string) string {
	value := strings.IndexByte(tag, ':') + 1
	return tag[:value] + t.prefix + tag[value:] + t.suffix
}
