// Package torture implements kvctl torture. The faults and workloads are in tests/torture.
package torture
