package backup_test

import (
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"
	"golang.org/x/text/encoding/unicode"

	"github.com/ringfort/ringfort/cluster/backup"
)

// Windows PowerShell writes UTF-16 for age-keygen > key.txt.
func TestAKeyFileMayBeInUTF16(t *testing.T) {
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("# created today\r\n" + key.String() + "\r\n")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "key.txt")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if keys, err := backup.ReadKeys(path); err != nil || !keys.Open(key.Recipient().String()) {
		t.Errorf("the key was not read: %v", err)
	}
}
