package backup_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
)

// encryptedSince checks that no pack written after a time is readable.
func (w *world) encryptedSince(t time.Time) {
	w.store.each(locations.PackPrefix, func(o *storedObject) {
		if o.Modified.After(t) && !bytes.HasPrefix(o.data, []byte("age-encryption.org")) {
			w.Errorf("%s is not encrypted", o.Name)
		}
	})
}

func TestFollowAdoptsTheKeyOfANewBackup(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		first := w.create(writing.Options{ToKey: w.newKey()})
		w.record()
		w.restores(backup.Latest, w.keys[first.ToKey])
		if n := len(w.list()); n != 2 {
			w.Errorf("%d backups, want 2", n)
		}
		// These changes are still written for the first key, so Follow has to add a backup.
		second := w.createWhile(writing.Options{ToKey: w.newKey()}, w.record)
		w.record()
		w.restores(backup.Latest, w.keys[second.ToKey])
		w.encryptedSince(first.Time)
	})
}

func TestFollowWithAnExplicitKeyStopsWhenThatIsReplaced(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		old, next := writing.Options{ToKey: w.newKey()}, w.newKey()
		w.follow(old)
		w.create(writing.Options{ToKey: w.newKey()})
		for _, restart := range []writing.Options{old, {ToKey: next}} {
			objects := w.store.count("")
			w.record()
			if _, is := errors.AsType[*writing.KeyConflictError](w.stop()); !is || w.store.count("") != objects {
				w.Error("Follow continued with the replaced key")
			}
			w.follow(restart)
		}
		w.record() // an unused key is a rotation, not a conflict
		w.restores(backup.Latest, w.keys[next])
	})
}

func TestEncryptionEndsOnlyOnRequest(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		key := w.create(writing.Options{ToKey: w.newKey()}).ToKey
		if got := w.create(writing.Options{}).ToKey; got != key {
			w.Errorf("the next backup is for %q", got)
		}
		other := newMemory(1)
		other.id = "other"
		if _, err := writing.Create(w.Context(), other, w.store, writing.Options{}); !errors.Is(err, writing.ErrKeyNeeded) {
			w.Errorf("the first backup of another cluster: %v", err)
		}
		w.follow(writing.Options{})
		plain := w.create(writing.Options{NoEncryption: true})
		w.restores(plain.Time, nil)
		w.record()
		w.must(w.stop())
		w.follow(writing.Options{})
		w.record()
		w.must(w.stop())
		w.encryptedSince(plain.Time)
		w.follow(writing.Options{NoEncryption: true})
		w.record()
		w.restores(backup.Latest, nil)
	})
}

func TestEveryRecipientCanRestore(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		hybrid, err := age.GenerateHybridIdentity()
		w.must(err)
		file, quantum := filepath.Join(w.TempDir(), "key"), hybrid.Recipient().String()
		w.must(os.WriteFile(file, []byte(hybrid.String()), 0o600))
		w.keys[quantum], err = backup.ReadKeys(file)
		w.must(err)
		w.follow(writing.Options{})
		for _, public := range [][]string{{w.newKey(), w.newKey()}, {quantum}} {
			w.create(writing.Options{ToKey: strings.Join(public, ",")})
			w.record()
			for _, key := range public {
				w.restores(backup.Latest, w.keys[key])
			}
		}
		secret := hybrid.String()
		for _, bad := range []string{secret, strings.ToLower(secret), secret[5:], quantum + "," + w.newKey(), w.newKey() + ","} {
			if err := backup.CheckPublicKey(bad); err == nil || strings.Contains(err.Error(), bad[20:40]) {
				w.Errorf("%.20s...: %v", bad, err)
			}
		}
	})
}

func TestAccessTableIsEncryptedWithTheBackup(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		for _, key := range []string{"", w.newKey()} {
			m, err := backup.Load(w.Context(), w.store, w.create(writing.Options{ToKey: key}).ID)
			w.must(err)
			if table, err := m.ReadAccess(w.keys[key]); err != nil || !proto.Equal(table, journalAccess) {
				w.Errorf("key %q: %v, %v", key, table, err)
			}
			if readable := bytes.Contains(m.Access.Table, []byte("secret")); readable != (key == "") {
				w.Errorf("key %q: readable is %v", key, readable)
			}
		}
		if _, err := create(w.T, newMemory(1), newObjects()).ReadAccess(nil); !errors.Is(err, backup.ErrNoAccess) {
			w.Errorf("a backup without an access table: %v", err)
		}
	})
}

func TestEncryptionSurvivesTheLossOfItsManifest(t *testing.T) {
	for i := range 3 {
		inWorld(t, 1, func(w *world) {
			damage := []func(*storedObject){w.store.lose, archive, truncate}[i]
			w.create(writing.Options{})
			w.store.each(locations.ManifestPrefix, damage)
			w.create(writing.Options{}) // an unencrypted location needs no flag
			key := w.create(writing.Options{ToKey: w.newKey()}).ToKey
			w.store.each(locations.ManifestPrefix, damage)
			since := time.Now()
			w.write(1)
			_, created := writing.Create(w.Context(), w.cluster, w.store, writing.Options{})
			w.follow(writing.Options{})
			if followed := w.stop(); !errors.Is(created, writing.ErrKeyNeeded) || !errors.Is(followed, writing.ErrKeyNeeded) {
				w.Errorf("damage %d: create: %v; follow: %v", i, created, followed)
			}
			w.create(writing.Options{ToKey: key})
			w.encryptedSince(since)
		})
	}
}

func TestFallingBackToAnUnencryptedBackupIsReported(t *testing.T) {
	for _, next := range []func(*world){func(w *world) { w.create(writing.Options{}) }, func(w *world) { w.follow(writing.Options{}) }} {
		inWorld(t, 1, func(w *world) {
			w.create(writing.Options{})
			w.create(writing.Options{})
			lost := w.create(writing.Options{ToKey: w.newKey()})
			if w.noted() != "" {
				w.Errorf("false alarm: %s", w.noted())
			}
			w.store.each(locations.ManifestPrefix+lost.ID, w.store.lose)
			next(w)
			if !strings.Contains(w.noted(), "warning: not encrypting") {
				w.Errorf("encryption ended without a warning: %s", w.noted())
			}
		})
	}
}
