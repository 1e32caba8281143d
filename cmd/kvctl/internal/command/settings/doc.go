// Package settings implements kvctl settings, which shows and changes cluster settings.
package settings
