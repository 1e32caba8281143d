// Package kvjson defines the JSON forms that kvctl and the HTTP API share: keys and values,
// transactions and their results, and TTLs.
//
// Input is taken exactly as written or refused. Unknown, repeated and misspelled members are errors,
// and so is text that encoding/json would silently repair.
//
// The package knows neither the client library nor the wire format. Its callers convert a [Txn] to
// the one that they use.
package kvjson
