package commands

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
)

func (s site) writeInput(content string) string {
	path := filepath.Join(s.home, "input")
	s.must(nil, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// takeRecords returns the stored strings, and deletes them.
func (s site) takeRecords() map[string]importRecord {
	stored := map[string]importRecord{}
	for item, err := range s.kv.Scan(s.Context(), client.All()) {
		s.must(nil, err)
		stored[item.Key] = importRecord{item.Key, string(item.Value), !item.Expires.IsZero()}
	}
	for key := range stored {
		s.must(s.kv.Delete(s.Context(), key))
	}
	return stored
}

func lastRecords(all []importRecord) map[string]importRecord {
	last := map[string]importRecord{}
	for _, r := range all {
		last[r.key] = r
	}
	return last
}

// tryImport returns the exit code and the messages of an import.
func (s site) tryImport(f importFile, piped bool) (int, string) {
	args := []string{"import", "-", "--overwrite", "--endpoints", s.cluster.Servers[0].Address()} // the files repeat keys
	args = append(args, "--escapes", "none")                                                      // as the test's decoder does
	if !piped {
		args[1] = s.writeInput(string(f.content))
	}
	if f.encoding.flag != "" {
		args = append(args, "--encoding", f.encoding.flag)
	}
	var stderr bytes.Buffer
	code := cli.Run(s.Context(), cli.System{
		Args: args, Dial: s.cluster.Dial, Stdin: bytes.NewReader(f.content), Stdout: io.Discard, Stderr: &stderr,
		Getenv: func(name string) string { return map[string]string{"HOME": s.home}[name] },
	})
	return code, stderr.String()
}

func TestI3_AnImportStoresWhatAnIndependentDecoderReads(t *testing.T) {
	seeds := len(importFormats) * len(importEncodings) * testtier.Pick(t, 2, 6, 100)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		damaged, accepted := 0, 0
		for seed := range seeds {
			f, err := randomImportFile(seed)
			s.must(nil, err)
			code, messages := s.tryImport(f, seed%7 < 3)
			stored := s.takeRecords()
			want, err := f.decode()
			switch {
			case f.damaged == "" && !maps.Equal(lastRecords(want), lastRecords(f.records)):
				t.Errorf("seed %d, %v: the test's decoder misreads an intact file: %v", seed, f, err)
			case f.damaged == "" && code != exit.OK:
				t.Errorf("seed %d, %v: an intact file was refused: %s", seed, f, messages)
			case code == exit.Usage:
			case code != exit.OK:
				t.Errorf("seed %d, %v: exit code %d: %s", seed, f, code, messages)
			case err != nil:
				t.Errorf("seed %d, %v: the import succeeded, but %v", seed, f, err)
			case !maps.Equal(stored, lastRecords(want)):
				t.Errorf("seed %d, %v: the cluster has\n%.60v, but the file has\n%.60v", seed, f, stored, lastRecords(want))
			}
			if f.damaged != "" {
				damaged++
			}
			if f.damaged != "" && code == exit.OK {
				accepted++
			}
		}
		t.Logf("%d of %d files were damaged, and %d of those were imported", damaged, seeds, accepted)
		if accepted < damaged/5 {
			t.Error("too few damaged files were imported for the comparison to mean much")
		}
	})
}

func TestI3_AnUndecodableCharacterCostsOnlyItsRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		file := s.writeInput("{\"key\":\"bad\",\"value\":\"\x81\"}\n" + numberedRecords(300))
		s.wantStderr(exit.Usage, "line 1: a character is not valid", "import", file, "--encoding", "windows-1252")
		s.wantStderr(exit.OK, "300 acknowledged, 0 failed, 0 in doubt, 1 bad line;", "import", file, "--encoding", "windows-1252", "--skip-bad")
		s.run(t.Context(), exit.Usage, "put a \x81\n", "txn", "--encoding", "windows-1252")
		s.run(t.Context(), exit.OK, "# a comment\rput {t}a 1\rput {t}b 2\r", "txn")
	})
}

func TestAnImportNeitherMergesNorDropsWhatConsulStored(t *testing.T) {
	const entry = `{"key":"app/db","flags":%d,"value":"Yg==","namespace":%q,"partition":%q}`
	dump := func(flags int, namespace, partition string) string {
		return "[" + fmt.Sprintf(entry, 0, "default", "") + "," + fmt.Sprintf(entry, flags, namespace, partition) + "]"
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.wantStderr(exit.Usage, "several Consul namespaces", "import", s.writeInput(dump(0, "staging", "")))
		s.wantStderr(exit.Usage, "several Consul namespaces", "import", s.writeInput(dump(0, "default", "eu")))
		s.wantStderr(exit.Usage, "flags 42", "import", s.writeInput(dump(42, "default", "")))
		s.wantLines("")
		s.load(exit.Usage, dump(0, "staging", ""), "--skip-bad")
		s.load(exit.OK, dump(0, "", "default"))
	})
}

func TestATableKeepsItsDatabasesApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.load(exit.OK, "db,key,value\n,a,zero\n1,a,one\n")
		s.wantLines(`{"key":"a","value":"zero"}` + "\n" + `{"db":1,"key":"a","value":"one"}` + "\n")
	})
}

func TestI5_AnImportDoesNotReviveExpiredKeys(t *testing.T) {
	const keys = `{"key":"login","value":"v","ttl_ms":60000}
{"key":"lasting","value":"v","ttl_ms":3600000}
{"key":"queue","list":["a"],"more":true,"ttl_ms":60000}
{"key":"queue","list":["b"],"offset":1,"ttl_ms":60000}
`
	for name, export := range map[string]func(site) string{
		"export":    func(s site) string { return s.kvctl("export") },
		"piecewise": func(s site) string { return s.kvctl("export", "--piecewise") },
		"older export": func(site) string {
			return fmt.Sprintf("{\"export\":{\"format\":1,\"time\":%q}}\n%s{\"end\":{\"records\":4}}\n", time.Now().Format(time.RFC3339), keys)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1)
				s.load(exit.OK, keys)
				file := s.writeInput(export(s))
				s.kvctl("del", "lasting")
				time.Sleep(90 * time.Second)

				s.wantStderr(exit.OK, "--resume-ttls", "import", file)
				s.wantTTL("lasting", time.Hour-90*time.Second)
				if got := s.kvctl("scan", "--keys-only"); got != "lasting\n" {
					t.Errorf("the cluster has the keys %q", got)
				}
				s.wantStderr(exit.OK, "3 keys: 1 equal, 0 missing", "import", "--verify-only", file)
				s.wantStderr(exit.Unhealthy, "2 missing", "import", "--verify-only", "--resume-ttls", file)

				s.kvctl("import", "--resume-ttls", file)
				s.wantTTL("login", time.Minute)
				s.wantTTL("queue", time.Minute)
			})
		})
	}
}

func (s site) wantTTL(key string, want time.Duration) {
	s.Helper()
	if ttl, err := s.kv.TTL(s.Context(), key); err != nil || (ttl.Left-want).Abs() > 2*time.Second {
		s.Errorf("the TTL of %s is %v, want %v: %v", key, ttl.Left, want, err)
	}
}

func TestI5_TheCSVOfAScanKeepsExpirationTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.kvctl("put", "login", "v", "--ttl", "1m")
		table := s.kvctl("scan", "-o", "csv")
		time.Sleep(20 * time.Second)
		s.load(exit.OK, table)
		s.wantTTL("login", 40*time.Second)
		s.load(exit.Usage, table, "--resume-ttls") // the file does not say how much time was left
	})
}

func TestSkippedLeasesDoNotMakeAnEtcdDumpInvalid(t *testing.T) {
	const leased = `{"key":"eA==","value":"Yg==","lease":7},`
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.load(exit.OK, `{"header":{},"kvs":[`+leased+leased+`{"key":"YQ==","value":"Yg=="}],"count":3}`, "--skip-bad")
		s.wantLines(`{"key":"a","value":"b"}` + "\n")
	})
}

func TestAnExportDoesNotOmitDatabasesThatItMayNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		certs := testcert.Dir(t, []string{"n1.test"}, []string{nodetest.Root, "ann"})
		s := site{T: t, cluster: nodetest.Start(t, nodetest.Options{Nodes: 1, Certs: certs}), home: t.TempDir()}
		as := func(user, command string) []string {
			return append(strings.Fields(command), "--certs", filepath.Join(certs, user))
		}
		for _, command := range []string{"put a v", "put b v --database 1", "role set r --read-all", "user set ann --roles r", "access enforce"} {
			s.kvctl(as(nodetest.Root, command)...)
		}
		s.wantStderr(exit.Unauthenticated, "--database 0", as("ann", "export")...)
		s.wantStderr(exit.OK, "1 records", as("ann", "export --database 0")...)
	})
}

func TestFilesWithKeysArePrivate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		acks, export := filepath.Join(s.home, "acks"), filepath.Join(s.home, "export")
		s.load(exit.OK, numberedRecords(1), "--acks", acks)
		s.kvctl("export", "--file", export)
		for _, path := range []string{acks, export} {
			info, err := os.Stat(path)
			s.must(nil, err)
			if platform.WorldReadable(info) {
				t.Errorf("%s has the mode %v", path, info.Mode())
			}
		}
	})
}
