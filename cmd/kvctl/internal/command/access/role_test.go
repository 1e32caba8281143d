package access

import "testing"

func TestDB5_ARoleHasRulesOnlyForItsDatabases(t *testing.T) {
	for want, databases := range map[string][]string{
		"read a/": {"0"}, "read a/ in database 1,15": {"15", "1"}, "read a/, read a/ in database 2": {"0", "2"},
	} {
		role, err := (&roleFlags{read: []string{"a/"}, databases: databases}).role("r")
		if err != nil || allowed(role) != want {
			t.Errorf("%v: %s, %v", databases, allowed(role), err)
		}
	}
}
