// Package samples has typical values of an application, for the benchmarks of caches.
package samples
