// Package cacheview gives package readthrough the client's cache, which is not part of the client's API.
package cacheview
