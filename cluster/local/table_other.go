//go:build unix && !linux

package local

var processes processTable = psTable{program: "/bin/ps"}
