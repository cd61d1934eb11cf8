package s3server

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/versity/versitygw/auth"

	"cairn/client"
	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
)

// When the server rejects the credentials, the status explains how to renew them. Uploads resume without a restart once the file
// has new ones.
func TestNodes_CredentialsRevoked(t *testing.T) {
	newProxy(t, "credentials")
	file := filepath.Join(t.TempDir(), "credentials")
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_SHARED_CREDENTIALS_FILE": file} {
		t.Setenv(name, value)
	}
	create := func(name string) { // replaces the file atomically, as renewal tools do
		must(t, accounts.CreateAccount(auth.Account{Access: name, Secret: name + "-secret", Role: auth.RoleAdmin}))
		must(t, os.WriteFile(file+".new", fmt.Appendf(nil, "[default]\naws_access_key_id = %s\naws_secret_access_key = %[1]s-secret\n", name), 0o600))
		must(t, os.Rename(file+".new", file))
	}
	create("first")
	c := startCluster(t, 3, "s3://credentials")
	c.append("a")
	eventually.True(t, "an archive", func() bool { return c.keeper() != "" })
	must(t, accounts.DeleteUserAccount("first"))
	c.append("b")
	var refused []client.Member
	eventually.True(t, "a node that is refused", func() bool {
		s, err := c.Cluster(t.Context())
		refused = slices.DeleteFunc(s.Members, func(m client.Member) bool { return m.ArchiveError == "" })
		return err == nil && len(refused) > 0
	})
	if text := refused[0].ArchiveError; !strings.Contains(text, "put new ones into "+file) {
		t.Errorf("the status does not say what to do: %s", text)
	}
	create("second")
	last, begun := c.append("c"), time.Now()
	eventually.True(t, "the archive to go on", func() bool {
		s, err := c.Cluster(t.Context())
		return err == nil && s.Archive != nil && s.Archive.Restorable.After(begun) && !slices.ContainsFunc(s.Members, func(m client.Member) bool { return m.ArchiveError != "" })
	})
	files, dir, err := backup.Open(t.Context(), "s3://credentials")
	must(t, err)
	if m, err := backup.Read(files, dir); err != nil || m.Position < last {
		t.Errorf("the archive ends at %+v, want %d: %v", m, last, err)
	}
}
