package access

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/text/usertoken"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

const (
	// Root is the user who may do everything, and is in no table.
	Root = "root"

	maxTableBytes = 1 << 20
	maxTokens     = 2 // of a user: a new one is in use everywhere before the old one goes
)

// table is an AccessTable, compiled. It does not change.
type table struct {
	source  *adminv1.AccessTable
	version uint64
	mode    adminv1.AccessMode
	users   map[string]*grants
	deleted map[string]time.Time // when each name was last deleted
	tokens  bool                 // somebody has one
	// defaultIsTaken says that the default namespace belongs to one of several tenants, who has to log in.
	defaultIsTaken bool
}

// grants are what one user may do.
type grants struct {
	read, write byDatabase
	rights      rightSet
	disabled    bool
	namespace   string
	tokens      []usertoken.Sum
}

func newTable(source *adminv1.AccessTable, version uint64) (*table, error) {
	if err := Validate(source); err != nil {
		return nil, err
	}
	roles := make(map[string]*adminv1.AccessRole)
	for _, role := range source.GetRoles() {
		roles[role.GetName()] = role
	}
	t := &table{source: source, version: version, mode: source.GetMode(), users: make(map[string]*grants)}
	t.defaultIsTaken = assigns(source, database.DefaultNamespace) && assignsOthers(source)
	t.deleted = make(map[string]time.Time)
	for _, user := range source.GetDeletedUsers() {
		t.deleted[user.GetName()] = time.UnixMicro(int64(user.GetDeletedUs()))
	}
	for _, user := range source.GetUsers() {
		g := &grants{disabled: user.GetDisabled(), namespace: user.GetNamespace()}
		for _, name := range user.GetRoles() {
			g.addRules(0, roles[name].GetRules())
			for _, other := range roles[name].GetDatabases() {
				g.addRules(database.Number(other.GetDatabase()), other.GetRules())
			}
			for _, right := range roles[name].GetRights() {
				g.rights |= rightsOf[right]
			}
		}
		g.read.compile(g.rights)
		g.write.compile(g.rights)
		for _, token := range user.GetTokens() {
			g.tokens = append(g.tokens, usertoken.Sum(token.GetSha256()))
			t.tokens = true
		}
		t.users[user.GetName()] = g
	}
	return t, nil
}

// Validate says what is wrong with a table.
func Validate(t *adminv1.AccessTable) error {
	invalid := func(format string, args ...any) error { return kverr.New(kverr.Invalid, format, args...) }
	if size := proto.Size(t); size > maxTableBytes {
		return invalid("users and roles take %d bytes; the limit is %d: reduce the number of users, for example by sharing certificates", size, maxTableBytes)
	}
	if _, known := adminv1.AccessMode_name[int32(t.GetMode())]; !known {
		return invalid("access mode %d is not known to this node", t.GetMode())
	}
	roles := make(map[string]bool)
	for _, role := range t.GetRoles() {
		if err := checkName("role", role.GetName(), roles); err != nil {
			return err
		}
		for _, other := range role.GetDatabases() {
			if n := other.GetDatabase(); n == 0 || n > uint32(database.Namespaces) {
				return invalid("role %s: rules for other databases must name etcd or one from 1 to %d, not %d", role.GetName(), database.Count-1, n)
			}
		}
		for _, right := range role.GetRights() {
			if rightsOf[right] == 0 {
				return invalid("role %s: permission %d is not known to this node", role.GetName(), right)
			}
		}
	}
	users := make(map[string]bool)
	for _, user := range t.GetUsers() {
		name := user.GetName()
		if err := checkName("user", name, users); err != nil {
			return err
		}
		if name == Root {
			return invalid("user %s always has all permissions through its certificate and cannot be configured", Root)
		}
		if err := userlimit.Validate(user); err != nil {
			return err
		}
		if namespace := user.GetNamespace(); namespace != "" && namespace != database.NoNamespace {
			if err := database.CheckNamespace(namespace); err != nil {
				return invalid("user %s: %v", name, err)
			}
		}
		if len(user.GetTokens()) > maxTokens {
			return invalid("user %s has %d tokens; the limit is %d", name, len(user.GetTokens()), maxTokens)
		}
		for _, token := range user.GetTokens() {
			if len(token.GetSha256()) != len(usertoken.Sum{}) {
				return invalid("user %s: a token hash is %d bytes long, expected %d", name, len(token.GetSha256()), len(usertoken.Sum{}))
			}
		}
		if i := slices.IndexFunc(user.GetRoles(), func(role string) bool { return !roles[role] }); i >= 0 {
			return invalid("user %s has the role %s, which does not exist", name, user.GetRoles()[i])
		}
	}
	deleted := make(map[string]bool)
	for _, user := range t.GetDeletedUsers() {
		if err := checkName("deleted user", user.GetName(), deleted); err != nil {
			return err
		}
		if user.GetName() == Root {
			return invalid("user %s cannot be deleted", Root)
		}
	}
	return nil
}

// checkName takes a name that a certificate could have too.
func checkName(what, name string, taken map[string]bool) error {
	if err := (certs.Identity{Kind: certs.User, Name: name}).Check(); err != nil {
		return kverr.New(kverr.Invalid, "%s: %w", what, err)
	}
	if taken[name] {
		return kverr.New(kverr.Invalid, "%s %s is defined more than once", what, name)
	}
	taken[name] = true
	return nil
}
